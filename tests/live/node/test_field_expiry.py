"""Hash fields whose expiry was renewed or removed survive a crash, although their first expiry has passed by the restart."""

import pytest

from tests.live.append_only import await_expiry, field_expiries, renew, write_short_lived
from tests.live.busybox_image import busybox_image
from tests.live.ledger import wait_until_durable
from tests.live.outages import DURABLE, SETTLE_SECONDS, SPECS, Outages
from topologies.servers.application_client import application_client
from topologies.servers.resp import packed

STANDALONE = DURABLE | {"topology": "standalone"}
CORRECTED = b"hash fields"


def write_fields(outages: Outages, *prefixes: str) -> None:
    with application_client(outages.access, user="admin") as client:
        for prefix in prefixes:
            write_short_lived(client, prefix)
            renew(client, prefix)
        await_expiry(client, prefixes[-1])
    wait_until_durable(outages.access)


def fields(outages: Outages, *prefixes: str) -> list:
    found = []
    with application_client(outages.access, user="admin") as client:
        for prefix in prefixes:
            found += [client.hgetall(f"{prefix}:small"), client.hgetall(f"{prefix}:large"), field_expiries(client, prefix)]
    return found


def crash(outages: Outages) -> None:
    outages.kill(*outages.nodes)
    outages.start(*outages.nodes)
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)


@pytest.mark.parametrize(
    "version", ["8.8", pytest.param("8.0", marks=pytest.mark.full), pytest.param("7.4", marks=pytest.mark.full)]
)
def test_fields_survive_two_crashes(start, version: str) -> None:
    outages = Outages(start(STANDALONE | {"engine": {"version": version}}))
    with application_client(outages.access, user="admin") as client:
        client.hincrby("plain", "counter", 1)
        crash(outages)
        assert CORRECTED not in outages.stack.container("node-1").logs(), "no field has had an expiry"
        client.hset("base", mapping={"counter": 40, "other": 1})
        client.hpexpire("base", 5000, "counter")
        outages.ask("node-1", "BGREWRITEAOF")
        outages.await_node("node-1", lambda node: not node.info.persistence.rewrite_in_progress)
        client.hincrby("base", "counter", 2)
        client.hpersist("base", "counter")
    for written in (["first"], ["first", "second"]):
        write_fields(outages, written[-1])
        expected = fields(outages, *written)
        crash(outages)
        assert fields(outages, *written) == expected
        assert outages.ask("node-1", "HGET", "base", "counter") == "42"


@pytest.mark.parametrize("topology", ["sentinel", "cluster"])
def test_fields_survive_a_crash_of_all_nodes_and_no_write_counts_as_lost(start, topology: str) -> None:
    outages = Outages(start(SPECS[topology]))
    outages.settle()
    lags = {str(outages.ask(name, "CONFIG", "GET", "min-replicas-max-lag")) for name in outages.data_nodes}
    write_fields(outages, "{session}")
    expected = fields(outages, "{session}")
    crash(outages)
    assert fields(outages, "{session}") == expected
    assert {str(outages.ask(name, "CONFIG", "GET", "min-replicas-max-lag")) for name in outages.data_nodes} == lags
    outages.settle()
    outages.stack.script("status").ok()


def test_a_crashed_primary_that_was_replaced_reports_no_lost_writes(start) -> None:
    outages = Outages(start(SPECS["cluster"]))
    write_fields(outages, "{session}")
    outages.settle()
    expected = fields(outages, "{session}")
    (primary,) = (name for name in outages.primaries() if outages.ask(name, "DBSIZE"))
    outages.kill(primary)
    outages.start(primary)
    outages.settle()
    assert CORRECTED in outages.stack.container(primary).logs()
    assert fields(outages, "{session}") == expected
    outages.stack.script("status").ok()


def test_a_replica_that_restarts_twice_and_is_promoted_has_the_fields(start) -> None:
    outages = Outages(start(SPECS["replication"] | {"replicas": 1}))
    outages.settle()
    write_fields(outages, "session")
    expected = fields(outages, "session")
    for _ in range(2):
        outages.kill(*outages.nodes)
        outages.start("node-2")
        outages.await_node("node-2", lambda node: node.reachable and not node.loading)
    assert outages.kept_nodes() == set()
    outages.stack.script("switchover", "--accept-loss").ok()
    outages.start("node-1")
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    assert fields(outages, "session") == expected


FILTERS = """
set -e; scripts=/config/scripts NODE=test; . $scripts/common.sh; . $scripts/filter_server.sh; . $scripts/field_expiry.sh
RUN=/tmp/test DATA=/tmp/test CORRECTED=/tmp/test/corrected; mkdir -p $DATA/appendonlydir; cd $DATA
cat /data/appendonlydir/*.incr.aof > original
for name in whole chunks; do cp original $name; done
{ cat original; printf '*4\\r\\n$7\\r\\nhincrby\\r\\n$1\\r\\nk'; } > torn
{ cat original; head -c 3000 /dev/zero; cat original; } > damaged
needs_correction original
declared_value() { echo "${LAG:-5}"; }
with_filter correct_increments whole torn damaged
cp whole twice
with_filter correct_increments twice
CHUNK_BYTES=97 with_filter correct_increments chunks
[ "$(wc -c < whole)" -gt "$(wc -c < original)" ]
cmp whole twice
cmp whole chunks
cp original longer
LAG=70 with_filter correct_increments longer twice
cmp longer twice
{ cat whole; printf '*4\\r\\n$7\\r\\nhincrby\\r\\n$1\\r\\nk'; } | cmp - torn
{ cat whole; head -c 3000 /dev/zero; cat original; } | cmp - damaged
echo same
"""


@pytest.fixture
def alpine_image(tmp_path):
    with busybox_image(tmp_path, "redis", "8.8") as image:
        yield image


@pytest.mark.full
def test_the_correction_takes_any_chunks_and_leaves_values_and_damage_alone(alpine_image, start) -> None:
    outages = Outages(start(STANDALONE | {"engine": {"image": alpine_image, "version": "8.8"}}))
    like_a_command = b"\0\r\n" + packed(b"HPERSIST", b"h", b"FIELDS", b"1", b"f") + bytes(range(256)) * 8
    with application_client(outages.access, user="admin") as client:
        client.set("value", like_a_command)
    write_fields(outages, "session")
    expected = fields(outages, "session")
    assert outages.run("node-1", FILTERS).split()[-1] == "same"
    crash(outages)
    assert fields(outages, "session") == expected
    assert outages.ask("node-1", "STRLEN", "value") == len(like_a_command)
