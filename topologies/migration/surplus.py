"""Finds keys that the source does not have on a target that was not empty at the beginning."""

from collections.abc import Iterator, Sequence

from topologies.migration.server_flow import Flow
from topologies.migration.shard_writer import CHECKPOINT_PREFIX, ShardWriter
from topologies.servers.replies import databases_with_keys, info_fields

SCAN_COUNT = 5000
EXISTING = b"local found = {} for i, key in ipairs(ARGV) do found[i] = redis.call('EXISTS', key) end return found"


def remove_surplus(flows: Sequence[Flow]) -> int:
    """Delete keys that no relay has; returns how many. All sides must stand still."""
    return sum(writer.ask("UNLINK", *keys) for writer, _, keys in _steps(flows) if keys)


def count_surplus(flows: Sequence[Flow]) -> tuple[int, int]:
    """How many keys of the target no relay has, and how many keys it has. All sides must stand still."""
    steps = [(len(keys), found) for _, found, keys in _steps(flows)]
    return sum(surplus for surplus, _ in steps), sum(found for _, found in steps)


def _steps(flows: Sequence[Flow]) -> Iterator[tuple[ShardWriter, int, list[bytes]]]:
    """For each step through a server: how many keys were found, and those that no relay has."""
    for shard in flows[0].shards:
        writer = flows[0].writer(shard)
        for found, surplus in _steps_of(writer, flows):
            yield writer, found, surplus


def _steps_of(writer: ShardWriter, flows: Sequence[Flow]) -> Iterator[tuple[int, list[bytes]]]:
    keyspace = bytes(writer.ask("INFO", "keyspace")).decode()
    for database in databases_with_keys(info_fields(keyspace)):
        writer.ask("SELECT", database)
        for flow in flows:
            flow.control.ask("SELECT", database)
        cursor = b"0"
        while True:
            cursor, keys = writer.ask("SCAN", cursor, "COUNT", SCAN_COUNT)
            found = [key for key in keys if not key.startswith(CHECKPOINT_PREFIX.encode())]
            there = [flow.control.ask("EVAL_RO", EXISTING, 0, *found) for flow in flows] if found else []
            yield len(found), [key for key, *exist in zip(found, *there, strict=True) if not any(exist)]
            if cursor == b"0":
                break
