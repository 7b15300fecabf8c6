"""Random writes of every command family reach the target, however late. MIGRATION_SEED chooses other writes."""

import os
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest
import redis

from tests.live.bare_cluster import PASSWORD, bare_cluster
from tests.live.key_by_key import differences, read_everything
from tests.live.plain_source import plain_source
from tests.live.random_writes import RandomWrites, outlast_short_expiries
from topologies.migration.mirror import open_mirror
from topologies.migration.relay import TO_STACK, forget_everything, start_relays
from topologies.migration.shard_writer import CHECKPOINT_PREFIX
from topologies.migration.source import SourceAddress, find_source
from topologies.migration.source_flows import Flows
from topologies.migration.source_server import Login
from topologies.migration.target import source_as_target, stack_as_target

pytestmark = [pytest.mark.live, pytest.mark.full]

SEED = int(os.environ.get("MIGRATION_SEED", "1"))
QUICK = ("--save", "", "--repl-diskless-sync-delay", "0")
VECTOR_SETS = ("vadd", "vrem", "vsetattr")


class Move:
    """A plain server, its relay, and a target; each `command` is what one process of the command line does."""

    def __init__(self, origin, image, target, primaries, databases, is_mirrored=False):
        self.origin, self._target, self._primaries, self._databases = origin, target, primaries, databases
        self._name, self._image, self._is_mirrored = f"random-{origin.port}", f"redis-topologies/node:{image}", is_mirrored
        self._source, self._relays = find_source(SourceAddress.parse(origin.url), Login()), []

    def close(self):
        forget_everything(self._name)

    @contextmanager
    def command(self):
        mirror = open_mirror(self._name, self._image, self._source) if self._is_mirrored else None
        if not self._relays:
            self._relays = start_relays(self._name, TO_STACK, self._image, mirror.source if mirror else self._source)
            self._relays[0].await_copy(lambda *_: None)
        flows = Flows(self._relays, self._target, print, lambda _: None, mirror)
        try:
            flows.open()
            flows.copy()
            flows.check_against(self._source)
            flows.compare()
            yield flows
        finally:
            flows.close()

    def finish(self, flows):
        """What a cut-over does while writes pause; returns what differs then."""
        flows.reach([flows.mirror.settle() if flows.mirror else self.origin.offset()], 30)
        flows.correct_relays()
        flows.compare_changed()
        outlast_short_expiries()
        expected = read_everything([partial(self.origin.client, protocol=2)], self._databases)
        assert len(expected) > 1
        found = differences(expected, read_everything(self._primaries, self._databases))
        return {key: values for key, values in found.items() if key[0] != 0 or not key[1].startswith(CHECKPOINT_PREFIX.encode())}


@contextmanager
def moving(source_image, target_image, is_mirrored=False):
    """`cluster` as the target's image means three primaries of Redis 8.0."""
    with ExitStack() as resources:
        origin = resources.enter_context(plain_source(*QUICK, "--notify-keyspace-events", "KA", image=source_image))
        if target_image == "cluster":
            access = resources.enter_context(bare_cluster("", "8.0", "redis"))
            login = {"username": "admin", "password": PASSWORD, "protocol": 2}
            primaries = [partial(redis.Redis, node.address, node.port, **login) for node in access.inventory.data_nodes]
            move = Move(origin, source_image, stack_as_target(access), primaries, 1, is_mirrored)
        else:
            other = resources.enter_context(plain_source(*QUICK, image=target_image))
            target = source_as_target(partial(find_source, SourceAddress.parse(other.url), Login()), Login())
            move = Move(origin, source_image, target, [partial(other.client, protocol=2)], 3, is_mirrored)
        resources.callback(move.close)
        yield move


@pytest.mark.parametrize(
    ("source", "target", "is_mirrored"),
    [
        ("redis-8.0", "cluster", False),
        ("redis-8.0", "valkey-9.1", False),
        ("redis-7.0", "redis-8.0", False),
        ("valkey-9.1", "valkey-9.1", False),
        ("redis-8.0", "redis-8.0", True),
    ],
)
def test_random_writes_arrive(source, target, is_mirrored):
    databases = 1 if target == "cluster" else 3
    with moving(source, target, is_mirrored) as move:
        connect = partial(move.origin.client, protocol=2)
        writes = RandomWrites(connect, SEED, databases, without=VECTOR_SETS if target.startswith("valkey") else ())
        writes.write(2000)
        with ExitStack() as load:
            load.enter_context(writes.in_background())
            with move.command() as flows:
                load.close()
                assert move.finish(flows) == {}
        for whole in ([("SWAPDB", 0, 1), ("FLUSHDB",)] if databases > 1 else [], [("FLUSHALL",)]):
            for command in whole:
                writes.write(1000)
                connect().execute_command(*command)
            writes.write(3000)
            outlast_short_expiries()
            with move.command() as flows:
                assert move.finish(flows) == {}, f"after {whole}"
        assert writes.untried() == set()


def test_a_field_that_loses_its_expiry_while_the_relay_stands_still_is_kept():
    with moving("redis-8.0", "redis-8.0") as move, move.origin.client() as client, move.command() as flows:
        with flows.standing_still():
            for key, fields in {"session": {"kept": 1, "gone": 2, "other": 3}, "single": {"kept": 1}}.items():
                client.hset(key, mapping=fields)
                client.pipeline().hpexpire(key, 300, "kept", "gone").hpersist(key, "kept").execute()
            outlast_short_expiries()
        flows.reach([move.origin.offset()], 30)
        flows.compare()
        assert move.finish(flows) == {}
        assert client.hgetall("single") == {b"kept": b"1"}
