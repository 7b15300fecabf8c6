"""Compares the source's own number of keys with that of its relays. Pure.

Every other comparison is between the relays and the target. None of them sees a write that the source does not replicate, as a
script can choose with `redis.set_repl`.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from topologies.migration.source_facts import count_expiring_hashes, count_in_keyspace
from topologies.servers.replies import databases_with_keys
from topologies.util.plural import plural

Keyspaces = Sequence[Mapping[str, str]]
"""The fields of INFO keyspace, of each server of one side."""


@dataclass(frozen=True)
class _Counts:
    keys: int
    without_expiry: int
    expiring_hashes: int


def count_differences(source: Keyspaces, relays: Keyspaces, *, is_paused: bool, is_mirrored: bool) -> Iterator[str]:
    """Describe each database in which the numbers prove a difference. The relays must have all changes, and be read first.

    A paused source expires nothing, and its replica never does, so their numbers are equal. A source that is not paused may
    have expired keys since the relays were read, and a mirror expires keys by its own clock.
    """
    for database in sorted({number for fields in (*source, *relays) for number in databases_with_keys(fields)}):
        original = _count(source, database)
        copy = _count(relays, database)
        doubtful = max(original.expiring_hashes, copy.expiring_hashes)  # a hash without an expiry ends with its last field
        lasting_keys_differ = abs(original.without_expiry - copy.without_expiry) > doubtful
        if is_mirrored:
            differs = lasting_keys_differ
        elif is_paused:
            differs = lasting_keys_differ or original.keys != copy.keys
        else:
            differs = lasting_keys_differ or original.keys > copy.keys
        if differs:
            yield (
                f"{plural(original.keys, 'key')} in database {database} ({original.without_expiry:,} without an expiry), and "
                f"the copy has {copy.keys:,} ({copy.without_expiry:,})"
            )


def _count(servers: Keyspaces, database: int) -> _Counts:
    name = f"db{database}"
    line = {name: ",".join(fields.get(name, "") for fields in servers)}
    keys = count_in_keyspace(line, "keys")
    return _Counts(keys, keys - count_in_keyspace(line, "expires"), count_expiring_hashes(line))
