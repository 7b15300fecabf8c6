"""The comparison of a migration finds every difference in content, and none in encoding."""

from contextlib import contextmanager

import pytest

from tests.live.bare_cluster import bare_cluster
from tests.live.migration.test_migrate_flow import flows
from tests.live.plain_source import plain_source
from topologies.data.copy.key_values import LARGE_BYTES
from topologies.migration import comparison, identical_keys
from topologies.migration.comparison import compare_everything
from topologies.migration.relay import TO_STACK
from topologies.migration.source import SourceAddress, find_source
from topologies.migration.source_flows import now_ms
from topologies.migration.source_server import Login
from topologies.migration.target import stack_as_target

pytestmark = pytest.mark.live

FILLERS, LATER = 300, 4_000_000_000_000
DATA = [
    ("SET", "text", "value"), ("SET", "empty", ""), ("SET", "number", 12), ("SETRANGE", "large", LARGE_BYTES, "end"),
    ("RPUSH", "list", 1, 2, 3), ("HSET", "hash", "field", 1), ("ZADD", "scores", 1.5, "member"),
    ("SADD", "table", *(f"member:{number}" for number in range(1000))),
    ("XADD", "stream", "1-1", "field", 1), ("XGROUP", "CREATE", "stream", "group", 0),
]  # fmt: skip
EXPIRING = [("SET", "session", 1, "PXAT", LATER), ("HSET", "cart", "item", 1), ("PEXPIREAT", "cart", LATER)]
CORRUPTIONS = [
    [("text", "SET", "text", "other")],
    [("text", "DEL", "text"), ("text", "RPUSH", "text", "value")],
    [("text", "PEXPIREAT", "text", LATER)],
    [("empty", "DEL", "empty")],
    [("large", "SETRANGE", "large", 5_000_000, "x")],
    [("list", "LMOVE", "list", "list", "LEFT", "RIGHT")],
    [("hash", "HPEXPIREAT", "hash", LATER, "FIELDS", 1, "field")],
    [("scores", "ZINCRBY", "scores", 1e-9, "member")],
    [("table", "SPOP", "table")],
    [("stream", "XREADGROUP", "GROUP", "group", "reader", "STREAMS", "stream", ">")],
    [("surplus", "SET", "surplus", 1)],
    [("number", "DEL", "number"), ("surplus", "SET", "surplus", 12)],
]
"""Commands for the target, each after its key."""
OF_EXPIRY = [[("session", "PERSIST", "session")], [("cart", "PEXPIREAT", "cart", LATER + 1)]]


@pytest.fixture(scope="module")
def access():
    with bare_cluster("", "8.0", "redis") as made:
        yield made


@contextmanager
def copied(access, commands):
    """Flows that have copied these keys and stand still."""
    with plain_source("--repl-diskless-sync-delay", "0") as origin, origin.client() as client:
        origin.fill(FILLERS)
        for command in commands:
            client.execute_command(*command)
        source = find_source(SourceAddress.parse(origin.url), Login())
        with flows(source, stack_as_target(access), access, TO_STACK) as there:
            there.copy()
            try:
                with there.standing_still():
                    yield there
            finally:
                for shard in there.shards:
                    there.flows[0].writer(shard).ask("FLUSHALL")


def on_target(there, key, *command):
    flow = there.flows[0]
    return flow.writer(flow.shard_of(key.encode())).ask(*command)


def compare(there):
    return compare_everything(there.flows, now_ms())


@pytest.mark.parametrize(("data", "corruptions"), [(DATA, CORRUPTIONS), (DATA + EXPIRING, CORRUPTIONS + OF_EXPIRY)])
def test_every_seeded_difference_is_found(access, data, corruptions, monkeypatch):
    monkeypatch.setattr(identical_keys, "READ_BYTES", 2000)
    monkeypatch.setattr(comparison, "DIGEST_KEYS", 2)
    with copied(access, data) as there:
        keys = there.flows[0].ask_relay("DBSIZE")
        for corruption in corruptions:
            intact = compare(there)
            assert (intact.differences, intact.compared) == ((), keys)
            for key, *command in corruption:
                on_target(there, key, *command)
            assert compare(there).differences, corruption
            there.flows[0].overwrite([(0, key.encode()) for key, *_ in corruption])


def test_the_same_content_in_another_encoding_is_no_difference(access):
    with copied(access, DATA) as there:
        before = on_target(there, "hash", "DUMP", "hash")
        on_target(there, "hash", "HSET", "hash", "long", "x" * 1000)
        on_target(there, "hash", "HDEL", "hash", "long")
        assert on_target(there, "hash", "DUMP", "hash") != before
        assert compare(there).differences == ()


def test_surplus_keys_of_several_slots_are_removed_from_a_cluster(access):
    with copied(access, DATA) as there:
        for number in range(30):
            on_target(there, f"surplus:{number}", "SET", f"surplus:{number}", 1)
        assert there.count_surplus()[0] == 30
        there.remove_surplus()
        assert compare(there).differences == ()
