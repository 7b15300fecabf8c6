"""Cuts moves into groups of slots that move together. Pure."""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence

from topologies.operations.reshard.slot_plan import Move
from topologies.servers.slot_keys import Size

GROUP_SLOTS = 256
GROUP_KEYS = 8000
GROUP_BYTES = 32_000_000
GROUP_SECONDS = 2


def groups_of(moves: Sequence[Move], sizes: Mapping[int, Size], bytes_per_second: float | None = None) -> Iterator[Move]:
    """Moves in groups that are half moved together, small enough for that to last a moment only, also at a limited rate."""
    most_bytes = min(GROUP_BYTES, bytes_per_second * GROUP_SECONDS) if bytes_per_second else GROUP_BYTES
    for move in moves:
        group: list[int] = []
        held = Size()
        for slot in move.slots:
            size = sizes.get(slot, Size())
            is_full = held.keys + size.keys > GROUP_KEYS or held.bytes + size.bytes > most_bytes or len(group) >= GROUP_SLOTS
            if group and is_full:
                yield Move(move.source, move.target, tuple(group))
                group, held = [], Size()
            group.append(slot)
            held += size
        if group:
            yield Move(move.source, move.target, tuple(group))


def alternate_targets(groups: Sequence[Move]) -> list[Move]:
    """The groups of one source, ordered so that its targets take turns."""
    queues: dict[str, deque[Move]] = {}
    for group in groups:
        queues.setdefault(group.target, deque()).append(group)
    ordered = []
    while queues:
        for target in list(queues):
            ordered.append(queues[target].popleft())
            if not queues[target]:
                del queues[target]
    return ordered
