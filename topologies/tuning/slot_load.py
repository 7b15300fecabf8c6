"""Which slots a node of a cluster worked on, where the engine counts that (Valkey with `cluster-slot-stats-enabled`).

Only `admin` may ask for it.
"""

from collections.abc import Mapping

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Link
from topologies.servers.replies import items, pairs, text
from topologies.servers.server_connection import Refused
from topologies.tuning.key_groups import readable
from topologies.tuning.samples import HotSlot

MOST_SLOTS = 50
KEPT = 3
NAMED_KEYS = 5

SlotWork = Mapping[int, int]
"""Microseconds since the server started, for the slots with most of them."""


def read_slots(link: Link) -> SlotWork:
    """The slots that took most time; none where the engine does not count it."""
    try:
        reply = link.ask("CLUSTER", "SLOT-STATS", "ORDERBY", "cpu-usec", "LIMIT", MOST_SLOTS, "DESC")
    except Refused:
        return {}
    entries = [items(entry) for entry in items(reply)]
    return {int(str(slot)): int(str(pairs(figures)["cpu-usec"])) for slot, figures in entries}


def hottest(before: SlotWork | ToolkitError, after: SlotWork | ToolkitError) -> tuple[HotSlot, ...]:
    """The slots with most work between two readings. One that was not among the first had at most as much as the last of them."""
    if isinstance(before, ToolkitError) or isinstance(after, ToolkitError):
        return ()
    rest = min(before.values(), default=0) if len(before) == MOST_SLOTS else 0
    grown = ((work - before.get(slot, rest), slot) for slot, work in after.items())
    return tuple(HotSlot(slot, work / 1e6) for work, slot in sorted(grown, reverse=True)[:KEPT] if work > 0)


def keys_in(link: Link, slot: int) -> tuple[str, ...]:
    """Some keys of a slot."""
    return tuple(readable(text(name).encode()) for name in items(link.ask("CLUSTER", "GETKEYSINSLOT", slot, NAMED_KEYS)))
