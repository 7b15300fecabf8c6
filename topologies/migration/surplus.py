"""Finds keys of the target that the source does not have. All sides must stand still meanwhile."""

from collections.abc import Iterator, Sequence

from topologies.data.scratch_server import ScratchConnection
from topologies.migration.server_flow import Flow
from topologies.migration.shard_writer import CHECKPOINT_PREFIX, ShardWriter
from topologies.migration.source_facts import count_expiring_hashes, count_in_keyspace
from topologies.servers.replies import databases_with_keys, info_fields
from topologies.servers.resp import packed
from topologies.servers.server_connection import Refused

SCAN_COUNT = 5000
MISSING = b"""
local missing = {}
for _, key in ipairs(ARGV) do
  if redis.call('EXISTS', key) == 0 then missing[#missing + 1] = key end
end
return missing
"""


def remove_surplus(flows: Sequence[Flow]) -> None:
    """Delete keys that no relay has."""
    for writer, _, keys in find_surplus(flows):
        for reply in writer.ask_packed([packed("UNLINK", key) for key in keys]):  # a cluster takes one slot per command
            if isinstance(reply, Refused):
                raise reply


def count_surplus(flows: Sequence[Flow]) -> tuple[int, int]:
    """How many keys of the target no relay has, and how many keys it has."""
    steps = [(len(keys), found) for _, _, found, keys in _steps(flows)]
    return sum(surplus for surplus, _ in steps), sum(found for _, found in steps)


def find_surplus(flows: Sequence[Flow]) -> Iterator[tuple[ShardWriter, int, list[bytes]]]:
    """Keys that no relay has, in batches: each with its server, and its database, which is selected meanwhile."""
    return ((writer, database, keys) for writer, database, _, keys in _steps(flows) if keys)


def may_have_surplus(flows: Sequence[Flow]) -> bool:
    """False when the numbers of keys prove that a target with every key of the relays has no other.

    They prove nothing where keys expire, because a relay still counts those, or where two relays could have the same key.
    """
    flow, *others = flows
    relay = info_fields(bytes(flow.ask_relay("INFO", "keyspace")).decode())
    if others or count_in_keyspace(relay, "expires") or count_expiring_hashes(relay):
        return True
    return count_in_keyspace(relay, "keys") != sum(_count_keys(flow.writer(shard)) for shard in flow.shards)


def _count_keys(writer: ShardWriter) -> int:
    """Without its checkpoints."""
    writer.ask("SELECT", 0)
    return count_in_keyspace(writer.info("keyspace"), "keys") - int(writer.ask("EXISTS", *writer.checkpoint_keys))


def _steps(flows: Sequence[Flow]) -> Iterator[tuple[ShardWriter, int, int, list[bytes]]]:
    """For each step through a database of a server: how many keys were found, and those that no relay has for this server."""
    prefix = CHECKPOINT_PREFIX.encode()
    for shard in flows[0].shards:
        writer = flows[0].writer(shard)
        for database in databases_with_keys(writer.info("keyspace")):
            cursor = None
            while cursor != b"0":
                writer.ask("SELECT", database)
                cursor, keys = writer.ask("SCAN", cursor or 0, "COUNT", SCAN_COUNT)
                found = flows[0].split(key for key in keys if not key.startswith(prefix))
                count, surplus = sum(map(len, found.values())), found.pop(shard, [])
                for flow in flows:
                    surplus = _missing_in(flow.control, database, surplus)
                yield writer, database, count, [*surplus, *(key for misplaced in found.values() for key in misplaced)]


def _missing_in(relay: ScratchConnection, database: int, keys: list[bytes]) -> list[bytes]:
    if not keys or relay.ask_all([("SELECT", database), ("EXISTS", *keys)])[1] == len(keys):
        return []
    return list(relay.ask("EVAL_RO", MISSING, 0, *keys))
