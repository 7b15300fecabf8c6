"""How much memory the slots of one primary take.

A few keys of each slot usually tell. They do not when one large key shares its hash tag with many small ones, as in a queue. So
the sum is compared with the memory that the node reports, and every key is measured if the two disagree.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from topologies.servers.key_connection import KeyLink
from topologies.servers.replies import data_memory_bytes, expiring_keys, info_fields, keys_by_database
from topologies.servers.slot_keys import Size, count_keys, estimate_sizes, measure_bytes
from topologies.util.waiting import Deadline

ENTRY_BYTES = 24
ENTRY_SPREAD_BYTES = 16
"""What MEMORY USAGE leaves out for each key, and again for its expiry: an entry of a hash table, more or less full."""
EMPTY_NODE_BYTES = 500_000
"""What a node without keys reports as data: scripts and statistics."""
SLACK_BYTES = 1_000_000
SLACK_PART = 0.05
FREEING_SECONDS = 10.0


@dataclass(frozen=True)
class Reported:
    """The memory of a node's data, and its number of keys plus that of their expiries."""

    data_bytes: int
    entries: int


def weigh(link: KeyLink, owned: Collection[int], every_key: bool = False) -> dict[int, Size]:
    """Keys and bytes of the slots that have keys. `owned` must be all slots of the node."""
    reported = _read_reported(link)
    counts = count_keys(link, owned)
    sizes = {} if every_key else estimate_sizes(link, counts)
    if counts and (every_key or not agrees(sizes, reported)):
        measured = measure_bytes(link)
        sizes = {slot: Size(count, measured[slot]) for slot, count in counts.items()}
    return scaled(sizes, reported)


def agrees(sizes: Mapping[int, Size], reported: Reported) -> bool:
    """Whether the sizes of all slots explain the memory of their node. Pure."""
    expected = sum(size.bytes for size in sizes.values()) + ENTRY_BYTES * reported.entries
    slack = SLACK_BYTES + SLACK_PART * reported.data_bytes + ENTRY_SPREAD_BYTES * reported.entries
    return abs(reported.data_bytes - expected) <= slack


def scaled(sizes: Mapping[int, Size], reported: Reported) -> dict[int, Size]:
    """The sizes with the memory that no key accounts for. Pure.

    Hash tables are shared out by the number of keys. What is left beyond the slack, such as indexes, is shared out by bytes.
    """
    whole = sum(sizes.values(), Size())
    if not whole.bytes:
        return dict(sizes)
    unexplained = max(0, reported.data_bytes - whole.bytes)
    tables = min(unexplained, (ENTRY_BYTES + ENTRY_SPREAD_BYTES) * reported.entries)
    rest = unexplained - tables if unexplained - tables > SLACK_BYTES else 0
    return {
        slot: Size(size.keys, size.bytes + tables * size.keys // whole.keys + rest * size.bytes // whole.bytes)
        for slot, size in sizes.items()
    }


def _read_reported(link: KeyLink) -> Reported:
    """Waits while the node frees deleted keys in the background, as after a move."""
    deadline = Deadline(f"{link.node.name} to free deleted keys", FREEING_SECONDS, 0.01)
    while True:
        answer: Any = link.ask("INFO", "memory", "keyspace")
        fields = info_fields(answer.decode())
        if fields.get("lazyfree_pending_objects", "0") == "0" or not deadline.pause():
            break
    entries = sum(keys_by_database(fields).values()) + expiring_keys(fields)
    return Reported(max(0, data_memory_bytes(fields) - EMPTY_NODE_BYTES), entries)
