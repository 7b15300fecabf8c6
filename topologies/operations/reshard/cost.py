"""What a move of slots costs: time, and memory of the primaries that get slots. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from topologies.operations.reshard.method import Method
from topologies.operations.reshard.slot_plan import Move, total
from topologies.servers.slot_keys import LargeKey, Size
from topologies.util.byte_sizes import format_bytes

FREE_PART = 0.05
"""This part of a node's memory limit has to stay free: for copies of buffers, and for growth while keys arrive."""


@dataclass(frozen=True)
class Headroom:
    """Memory of a primary in bytes; `most` is its limit, 0 for none. Its backlog can still grow by `unfilled_backlog`."""

    used: int
    most: int
    unfilled_backlog: int = 0

    @classmethod
    def of(cls, fields: Mapping[str, str]) -> "Headroom":
        """From the sections `memory` and `replication` of INFO. Only what counts against the limit is used."""
        used = int(fields["used_memory"]) - int(fields.get("mem_not_counted_for_evict", "0"))
        has_backlog = fields.get("repl_backlog_active") == "1"
        unfilled = int(fields["repl_backlog_size"]) - int(fields["repl_backlog_histlen"]) if has_backlog else 0
        return cls(used, int(fields["maxmemory"]), max(0, unfilled))

    def used_with(self, arriving: int) -> int:
        """The memory after so many bytes of keys have arrived. They also pass through the backlog, which keeps them."""
        return self.used + arriving + min(arriving, self.unfilled_backlog)

    def is_exceeded(self, arriving: int, part: float) -> bool:
        """Whether the node would use more than that part of its limit."""
        return bool(self.most) and self.used_with(arriving) > self.most * part


@dataclass(frozen=True)
class TransferRates:
    """What one node gives or takes per second, measured on two shared cores: a careful figure."""

    keys: float
    bytes: float
    slots: float


KEY_BY_KEY = TransferRates(20_000, 60e6, 2_500)
WHOLE_SLOTS = TransferRates(85_000, 150e6, 1e9)


def estimated_seconds(
    moves: Sequence[Move], sizes: Mapping[int, Size], method: Method, bytes_per_second: float | None = None
) -> float:
    """How long the moves take: as long as the busiest node needs, because nodes work side by side."""
    rates = KEY_BY_KEY if method == "keys" else WHOLE_SLOTS
    rate = min(rates.bytes, bytes_per_second or rates.bytes)
    busiest = 0.0
    for node in {name for move in moves for name in (move.source, move.target)}:
        own = [move for move in moves if node in (move.source, move.target)]
        size = total(own, sizes)
        slots = sum(len(move.slots) for move in own)
        busiest = max(busiest, max(size.keys / rates.keys, size.bytes / rate) + slots / rates.slots)
    return busiest


def arriving_bytes(moves: Iterable[Move], sizes: Mapping[int, Size]) -> dict[str, int]:
    """Estimated bytes that each target gets."""
    arriving: dict[str, int] = {}
    for move in moves:
        arriving[move.target] = arriving.get(move.target, 0) + total([move], sizes).bytes
    return arriving


def memory_problems(
    moves: Sequence[Move], sizes: Mapping[int, Size], memory: Mapping[str, Headroom], large: Iterable[LargeKey] = ()
) -> tuple[str, ...]:
    """Targets without enough memory, in words. A target holds a large key twice for a moment: as received, and as stored."""
    target_of = {slot: move.target for move in moves for slot in move.slots}
    twice: dict[str, int] = {}
    for key in large:
        if target := target_of.get(key.slot):
            twice[target] = max(twice.get(target, 0), key.size_bytes)
    problems = []
    for target, arriving in arriving_bytes(moves, sizes).items():
        room, needed = memory[target], arriving + twice.get(target, 0)
        if room.is_exceeded(needed, 1 - FREE_PART):
            problems.append(
                f"{target} would hold {format_bytes(room.used_with(needed))} of {format_bytes(room.most)} and must keep "
                f"{FREE_PART:.0%} free: {format_bytes(room.used)} are used, about {format_bytes(needed)} would arrive"
            )
    return tuple(problems)
