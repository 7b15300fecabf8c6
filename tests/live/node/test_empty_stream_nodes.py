"""A node loads its own snapshot although XDEL and XTRIM have left an empty node in a stream, which Redis 8.8 refuses."""

import random

import pytest

from tests.live.busybox_image import busybox_image
from tests.live.ledger import plain_client, wait_until_durable
from tests.live.outages import SETTLE_SECONDS, Outages

NODE_ENTRIES = 4
SPEC = {
    "engine": {"version": "8.8"},
    "memory": {"maxmemory": "64mb"},
    "parameters": {"stream-node-max-entries": NODE_ENTRIES, "stream-node-max-bytes": 0},
}
STREAMS = {
    # name: its number of nodes, the one that becomes empty, and the length of its random values
    "emptied": (1, 0, 1),
    "compressed": (3, 0, 0),
    "256 nodes": (256, 0, 10),
    "large": (3, 0, 100_000),
    "behind pending entries": (80, 70, 1000),
}


def write_streams(client) -> None:
    generator = random.Random(1)  # noqa: S311
    for name, (nodes, empty, length) in STREAMS.items():
        for number in range(1, nodes * NODE_ENTRIES + 1):
            value = generator.randbytes(length).decode("latin-1") if length else "x" * 500
            client.xadd(name, {"body": value}, id=f"{number}-0")
        last = (empty + 1) * NODE_ENTRIES
        client.xgroup_create(name, "workers", id="0")
        client.xreadgroup("workers", "worker", {name: ">"}, count=last)
        client.xack(name, "workers", *(f"{last - back}-0" for back in range(NODE_ENTRIES)))
        client.xdel(name, f"{last}-0")
        client.execute_command("XTRIM", name, "MINID", f"{last}-0", *(["ACKED"] if empty else []))


def contents(outages: Outages) -> dict:
    with plain_client(outages.access) as client:
        streams = {name: (client.xrange(name), client.xpending(name, "workers")) for name in STREAMS}
        return streams | {"keys": client.dbsize()}


def save_with_empty_nodes(outages: Outages, command: str) -> dict:
    with plain_client(outages.access) as client:
        client.delete(*STREAMS)
        write_streams(client)
        client.mset({f"order:{number}": number for number in range(1000)})
    wait_until_durable(outages.access)
    for name in outages.data_nodes:
        outages.ask(name, command)
    return contents(outages)


def crash(outages: Outages) -> None:
    outages.kill(*outages.nodes)
    outages.start(*outages.nodes)
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)


def test_every_node_of_a_shard_crashes_twice(start) -> None:
    outages = Outages(start(SPEC | {"topology": "sentinel", "replicas": 1}))
    for _ in range(2):
        expected = save_with_empty_nodes(outages, "BGREWRITEAOF")
        outages.settle()
        for name in outages.data_nodes:
            outages.await_sample(name)
        crash(outages)
        assert contents(outages) == expected
        outages.settle()
        outages.stack.script("status").ok()
    assert "had a stream with an empty node" in outages.logs()


@pytest.fixture
def alpine_image(tmp_path):
    with busybox_image(tmp_path, "redis", "8.8") as image:
        yield image


@pytest.mark.full
def test_a_plain_snapshot_with_the_tools_of_busybox(alpine_image, start) -> None:
    engine = {"image": alpine_image, "version": "8.8"}
    outages = Outages(start(SPEC | {"topology": "standalone", "engine": engine, "persistence": {"policy": "rdb"}}))
    expected = save_with_empty_nodes(outages, "SAVE")
    crash(outages)
    assert contents(outages) == expected
    assert "dump.rdb had a stream with an empty node" in outages.logs()
