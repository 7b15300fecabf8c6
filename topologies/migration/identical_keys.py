"""Finds the keys that a target holds byte for byte as a relay does, which costs far less than their digests.

Equal bytes prove equal content. Different bytes prove nothing: they also depend on encodings, and on the order of hash tables.
"""

from collections.abc import Iterator
from contextlib import closing, suppress

from topologies.data.copy.key_values import LARGE_BYTES, NO_EXPIRY, READ_VALUES, STRING, KeyValues
from topologies.data.scratch_server import ScratchConnection
from topologies.migration.server_flow import SCAN_COUNT, Flow
from topologies.migration.shard_writer import ShardWriter
from topologies.migration.source_facts import count_in_keyspace
from topologies.servers.server_connection import Refused

READ_BYTES = 1 << 20
GET, DUMP, EXPIRY = (b"*2\r\n$%d\r\n%b\r\n$%%d\r\n%%b\r\n" % (len(name), name) for name in (b"GET", b"DUMP", b"PEXPIRETIME"))
"""Commands as they are on the wire, to be completed with the length of a key and the key."""


def sort_keys(flow: Flow, database: int) -> Iterator[tuple[int, list[bytes]]]:
    """For each step through a database of the relay: how many keys are identical on the target, and the others.

    Both sides must stand still. Between the steps, the caller may use the connections of the flow.
    """
    has_expiries = {shard: count_in_keyspace(flow.writer(shard).info("keyspace"), "expires") > 0 for shard in flow.shards}
    for shard in flow.shards:
        with suppress(Refused):  # before Redis 7.2. Else every key looks recently used, and a full cache evicts the wrong ones
            flow.writer(shard).ask("CLIENT", "NO-TOUCH", "ON")
    with closing(flow.relay.connect()) as relay:
        relay.ask("SELECT", database)
        for shard, expected in _read_ahead(relay, flow):
            flow.writer(shard).ask("SELECT", database)
            others = find_other_keys(expected, flow.writer(shard), has_expiries[shard])
            yield len(expected.keys) - len(others), others
        relay.ask("EVAL_RO", "collectgarbage()", 0)  # Redis 8 counts what scripts leave behind as memory


def find_other_keys(expected: KeyValues, target: ShardWriter, has_expiries: bool) -> list[bytes]:
    """The keys whose value or expiry is not the expected one on the target, and those without an expected value."""
    rows = zip(expected.keys, expected.values, expected.forms, strict=True)
    questions = [
        (EXPIRY if value is None else GET if form == STRING else DUMP) % (len(key), key)  # a large value is not fetched
        for key, value, form in rows
    ]
    values = target.ask_packed(questions)
    expiries = [NO_EXPIRY] * len(values)
    if has_expiries:
        expiries = target.ask_packed([EXPIRY % (len(key), key) for key in expected.keys])
    if values == expected.values and expiries == expected.expiries:
        return []
    both_sides = zip(expected.keys, expected.values, values, expected.expiries, expiries, strict=True)
    return [key for key, wanted, value, wanted_expiry, expiry in both_sides if wanted != value or wanted_expiry != expiry]


def _read_ahead(relay: ScratchConnection, flow: Flow) -> Iterator[tuple[str, KeyValues]]:
    """All keys of the selected database, each batch with its shard. The relay reads a batch while the last one is in use."""
    last: tuple[str, KeyValues] | None = None
    cursor, most = None, SCAN_COUNT
    while cursor != b"0":
        cursor, found = relay.ask("SCAN", cursor or 0, "COUNT", SCAN_COUNT)
        for shard, keys in flow.split(found).items():
            done = 0
            while asked := keys[done : done + most]:
                relay.send("EVAL_RO", READ_VALUES, 0, READ_BYTES, LARGE_BYTES, *asked)
                if last:
                    yield last
                values = KeyValues.of(asked, relay.receive())
                last, done = (shard, values), done + len(values.keys)
                most = 2 * len(values.keys) if len(values.keys) < len(asked) else max(most, 2 * len(asked))
    if last:
        yield last
