"""Whether primaries that are in use can take more keys, without evicting others or refusing writes."""

from collections.abc import Mapping

from topologies.data.copy.target_shards import TargetConnection
from topologies.errors import CheckFailed
from topologies.servers.capacity import ADD_CONSENT, more_memory
from topologies.stack.inventory import Inventory
from topologies.util.byte_sizes import format_bytes

RESERVE = 0.02
"""The share of `maxmemory` that stays free for buffers, and for what applications write meanwhile."""


def require_free_memory(
    inventory: Inventory, primaries: Mapping[str, TargetConnection], growth: Mapping[str, int], *, can_consent: bool = False
) -> None:
    """Raises CheckFailed when a primary has no room for its `growth`. With `can_consent`, the command can let a cache evict."""
    for name, size in growth.items():
        info = primaries[name].info("default")
        room = room_bytes(info, size)
        if room is None or size <= room:
            continue
        problem = f"{name} has room for {format_bytes(max(0, room))}, and its missing keys take {format_bytes(size)}"
        if can_consent and inventory.is_cache:
            problem += f" ({ADD_CONSENT})"
        raise CheckFailed(problem, more_memory(inventory.stack, int(info["maxmemory"]) - room + size))


def room_bytes(info: Mapping[str, str], written_bytes: int) -> int | None:
    """How much data a server with this INFO can still take; None without a limit. Pure.

    Writes also fill the replication backlog, which counts as used memory.
    """
    limit = int(info["maxmemory"])
    if not limit:
        return None
    used = int(info["used_memory"]) - int(info["mem_not_counted_for_evict"])
    if info["repl_backlog_active"] == "1":
        unfilled = max(0, int(info["repl_backlog_size"]) - int(info["repl_backlog_histlen"]))
        used += min(unfilled, written_bytes)
    return int(limit * (1 - RESERVE)) - used
