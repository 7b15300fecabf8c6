"""The flows of a migration between bare servers, with every kind of write: there, and back."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import pytest

from tests.live.bare_cluster import bare_cluster
from tests.live.mixed_writes import MixedWrites
from tests.live.odd_writes import odd_writes
from tests.live.plain_source import plain_source
from topologies.data.digest import boundaries_from, compare
from topologies.data.scratch_server import ScratchServer
from topologies.data.server_digest import DigestReader
from topologies.data.stack_digest import digest_stack
from topologies.migration.mirror import open_mirror
from topologies.migration.relay import FROM_STACK, MIRROR, TO_STACK, ReplicationRefused, remove_relays, start_relays
from topologies.migration.source import Source, SourceAddress, find_source
from topologies.migration.source_flows import Flows
from topologies.migration.source_server import Login
from topologies.migration.source_writes import source_writes
from topologies.migration.target import Target, source_as_target, stack_as_source, stack_as_target
from topologies.servers.application_client import application_client
from topologies.stack.inventory import Access

STREAM_SECONDS = 2.0


@contextmanager
def flows(source: Source, target: Target, stack: Access, purpose: str) -> Iterator[Flows]:
    """Relays of all primaries of `source`, which have its data, and their flows."""
    relays = start_relays(stack.inventory.stack, purpose, stack.inventory.engine.image, source)
    made = Flows(relays, target, print, lambda _: None)
    try:
        for relay in relays:
            relay.await_copy(lambda *_: None)
        assert not made.open()
        yield made
    finally:
        made.close()
        remove_relays(stack.inventory.stack, purpose)


@pytest.mark.parametrize("image", ["redis-8.0", pytest.param("redis-7.0", marks=pytest.mark.full)])
def test_every_kind_of_write_arrives_on_both_ways(image: str) -> None:
    with bare_cluster("", "8.0", "redis") as access, plain_source(image=image) as origin:
        origin.fill(50_000)
        odd_writes(origin.client())
        writes = MixedWrites(origin.port)
        address = SourceAddress.parse(origin.url)
        with flows(find_source(address, Login()), stack_as_target(access), access, TO_STACK) as there:
            there.copy()
            odd_writes(origin.client())
            time.sleep(STREAM_SECONDS)
            assert there.compare().keys > 50_000
            assert not writes.refused
            assert writes.stop() > 5000
            there.reach([origin.offset()], 30)
            assert there.compare_changed() > 0
            there.remove_checkpoints()

        applications = application_client(access)
        for number in range(1000):
            applications.set(f"key:{number}", "new")
            applications.delete(f"key:{number + 1000}")
            applications.rpush(f"queue:{number % 7}", number)
        scores = [f"scores:{number}" for number in range(20)] if image == "redis-8.0" else []
        for key in scores:
            applications.hset(key, "total", 1)
            applications.hexpire(key, 1000, "total")
        target = source_as_target(lambda: find_source(address, Login()), Login())
        with flows(stack_as_source(access), target, access, FROM_STACK) as back:
            back.copy()
            applications.set("key:1", "newer")
            for key in scores:
                applications.hincrbyfloat(key, "total", 0.5)  # replicas of Redis 8.0.2 drop the expiry of the field
            back.remove_surplus()
            back.check_against(stack_as_source(access))
            back.compare()
            back.reach(offsets(access), 30)
            back.correct_relays()
            back.compare_changed()
            back.remove_checkpoints()
        with origin.client() as client:
            assert (client.get("key:0"), client.get("key:1"), client.get("key:1000")) == (b"new", b"newer", None)
            assert client.llen("queue:0") == 143
            assert all(client.httl(key, "total")[0] > 0 for key in scores)


def offsets(access: Access) -> Sequence[int]:
    """Where the streams of a cluster's primaries end."""
    with source_writes(stack_as_source(access)) as writes:
        return writes.offsets()


def test_a_source_that_accepts_no_replica_is_read_key_by_key() -> None:
    with (
        bare_cluster("", "8.0", "redis") as access,
        plain_source("--notify-keyspace-events", "KA") as origin,
    ):
        with origin.client() as client:
            client.execute_command("ACL", "SETUSER", "reader", "on", ">secret", "~*", "&*", "+@all", "-psync", "-sync")
        origin.fill(20_000)
        writes = MixedWrites(origin.port)
        source = find_source(SourceAddress.parse(f"redis://reader@127.0.0.1:{origin.port}"), Login("reader", "secret"))
        with pytest.raises(ReplicationRefused, match="permissions"), flows(source, stack_as_target(access), access, TO_STACK):
            pass
        mirror = open_mirror(access.inventory.stack, access.inventory.engine.image, source)
        try:
            mirror.await_complete(lambda _: None)
            with flows(mirror.source, stack_as_target(access), access, TO_STACK) as there:
                there.copy()
                time.sleep(STREAM_SECONDS)
                assert there.compare().keys > 20_000
                assert writes.stop() > 2000
                there.reach([mirror.settle()], 30)
                there.compare_changed()
                there.remove_checkpoints()
            boundaries = boundaries_from(time.time_ns() // 1_000_000)
            place = ScratchServer("source", "127.0.0.1", origin.port, 0, "")
            expected = place.ask_once(lambda connection: DigestReader(connection.ask, boundaries).read())
            found = digest_stack(access, boundaries).total
            assert compare(expected, found).differences == ()
        finally:
            mirror.close()
            remove_relays(access.inventory.stack, MIRROR)
