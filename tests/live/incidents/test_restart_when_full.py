"""A primary restarts after its own scripts have been locked out by `maxclients`."""

import contextlib
import json
import time

import pytest

from tests.live.outages import SETTLE_SECONDS, Outages
from tests.waiting import wait_until
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import Fleet

SPECS = {
    "aof": {"topology": "sentinel", "sentinel": {"down_after_seconds": 30}},
    "rdb": {"topology": "sentinel", "persistence": {"policy": "rdb"}},
}
"""With patient sentinels, the node with a log comes back as primary. A node with a snapshot lets a replica take over."""
VALUE = "x" * 10_000
"""Longer than all the sentinels' messages in this test."""
FILES = {"aof": "appendonlydir/appendonly.aof.manifest", "rdb": "dump.rdb"}
HELLO_SECONDS = 2
"""Each sentinel publishes a message at this interval. It moves the replication offset, but is in no append-only file."""


@contextlib.contextmanager
def locked_out(stack: Outages, name: str):
    """Let no new client in, and disconnect the node's sampler, as its next login does; yields a connection that stays.

    A real leak would not hold every place: each client that leaves frees one.
    """
    with Fleet(stack.access) as fleet:
        link = fleet.links[name]
        link.ask("CONFIG", "SET", "maxclients", 1)
        link.ask("CLIENT", "KILL", "USER", "monitor")
        yield link


def await_review(stack: Outages, name: str, file: str) -> None:
    history = observe_stack(stack.access).of(name).replication.replication_id
    note = f"[ ! /data/{file} -ef /data/pinned/{file} ] || cat /data/pinned/note || :"
    wait_until("a review of the files", lambda: "" if history in stack.run(name, note) else "none", SETTLE_SECONDS)


def show_noise(stack: Outages, name: str) -> None:
    """Let the node's last sample see a message that is no write.

    Beyond its log, a node allows for as much of such noise as it has last seen. Without that, the sentinels' messages may make it
    take its replicas for newer, and wait for a failover.
    """
    history = observe_stack(stack.access).of(name).replication.replication_id
    stack.ask(name, "EVAL", "redis.call('PUBLISH', 'noise', ARGV[1]); redis.call('SET', KEYS[1], 1)", 1, "noise", VALUE)

    def missing() -> str:
        record = stack.run(name, f"cat /data/histories/{history}")
        return "" if int(record.split()[3]) >= len(VALUE) else record

    wait_until("a sample", missing, SETTLE_SECONDS)


@pytest.mark.parametrize("policy", ["aof", pytest.param("rdb", marks=pytest.mark.full)])
def test_a_restart_at_maxclients_reports_no_lost_writes(start, policy):
    stack = Outages(start(SPECS[policy]))
    stack.write("before")
    stack.save("node-1")
    await_review(stack, "node-1", FILES[policy])
    if policy == "aof":
        show_noise(stack, "node-1")
    with locked_out(stack, "node-1") as link:
        for number in range(3):
            time.sleep(HELLO_SECONDS)
            link.ask("SET", f"crowded:{number}", VALUE)
            stack.confirmed.add(f"crowded:{number}")
        stack.stack.container("node-1").restart()
    stack.stack.wait_healthy(stack.access, SETTLE_SECONDS)
    status = stack.stack.script("status", "--json")
    assert not stack.unserved()
    assert policy == "rdb" or stack.primaries() == ["node-1"], stack.logs()
    assert {kept["verdict"] for kept in json.loads(status.output)["kept_files"]} <= {"covered"}, stack.logs()
    status.ok()
