"""A plan weighs slots by what their node reports, and a move stops before its target is full."""

from contextlib import closing

import pytest
from redis.crc import key_slot

from tests.live.bare_cluster import bare_cluster
from tests.live.movers import look
from topologies.errors import CheckFailed
from topologies.operations.reshard.move_slots import carry_out, resume
from topologies.operations.reshard.proposal import propose
from topologies.servers.key_connection import KeyLink
from topologies.servers.replies import info_fields

pytestmark = pytest.mark.live

SOURCE, TARGET = "node-1-1", "node-2-1"
QUEUE = key_slot(b"b")
MIB = 2**20


def link_to(access, name):
    return closing(KeyLink(access, access.inventory.node(name)))


def used(link):
    return int(info_fields(link.ask("INFO", "memory").decode())["used_memory"])


def fill_queue(source):
    """One hash tag with a stream of 17 MiB and 2,000 small keys."""
    source.ask_all([("SET", f"{{b}}job:{number}", "waiting") for number in range(2000)])
    for _ in range(17):
        source.ask_all([("XADD", "{b}events", "*", "data", "x" * 1000)] * 1024)


def fill_with_ballast(target, mebibytes):
    for number in range(mebibytes):
        target.ask("SET", f"{{c}}ballast:{number}", "x" * (MIB - 100))


@pytest.fixture(params=["redis-8.8", "valkey-9.1", "redis-7.0"])
def access(request):
    name, version = request.param.split("-")
    with bare_cluster("maxmemory 32mb", version, name) as made:
        yield made


def test_a_plan_knows_the_large_key_among_the_small_ones_of_a_hash_tag(access):
    with link_to(access, SOURCE) as source, link_to(access, TARGET) as target:
        fill_queue(source)
        source.ask_all([("SET", key, "x" * 100) for n in range(20_000) if key_slot(key := b"other:%d" % n) < 3000])
        fill_with_ballast(target, 14)
        assert any("must keep 5% free" in str(problem) for problem in propose(access, placement={QUEUE: TARGET}).problems)

        target.ask("FLUSHALL", "SYNC")
        target.ask("CONFIG", "SET", "maxmemory", "64mb")  # key by key, it holds the stream twice for a moment
        before, proposal = used(target), propose(access, placement={QUEUE: TARGET})
        carry_out(access, proposal)
        target.ask("CLIENT", "KILL", "TYPE", "normal")  # the source's connection, with its buffer
        assert proposal.total.bytes == pytest.approx(used(target) - before, rel=0.15)


@pytest.mark.parametrize("access", ["redis-8.8"], indirect=True)
def test_an_atomic_migration_stops_when_its_slots_have_outgrown_the_plan(access):
    with link_to(access, SOURCE) as source, link_to(access, TARGET) as target:
        fill_with_ballast(target, 20)
        proposal = propose(access, placement={QUEUE: TARGET})
        source.ask_all([("SET", f"{{b}}job:{number}", bytes(range(256)) * 40) for number in range(1500)])
        source.ask("CONFIG", "SET", "rdb-key-save-delay", 2000)
        with pytest.raises(CheckFailed, match=f"{TARGET} has no free memory"):
            carry_out(access, proposal)
        assert look(access).owners[QUEUE] == SOURCE
        with pytest.raises(CheckFailed, match=r"has no free memory for .* more"):
            resume(access)
        assert target.ask("SET", "{c}new", 1)

        target.ask("CONFIG", "SET", "maxmemory", "64mb")
        assert resume(access).keys == 1500
