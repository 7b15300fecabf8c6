"""Did two nodes of one shard acknowledge writes at the same time, for how long, and how many?"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import combinations

from topologies.drills.events import Lane, Operation, Record
from topologies.drills.judge.outages import WriteTimes
from topologies.drills.judge.verdict import SECOND, Check, Verdict
from topologies.util.plural import plural

IDLE_NS = SECOND
"""A node counts as active between two acknowledged writes that are at most this far apart."""


@dataclass(frozen=True)
class Overlap:
    """From `start` to `end` (nanoseconds) both `nodes` of `shard` acknowledged writes."""

    shard: int
    nodes: tuple[str, str]
    start: int
    end: int

    @property
    def seconds(self) -> float:
        return (self.end - self.start) / SECOND


class SplitBrain:
    """Two nodes of a shard must not be active at the same time. A switchover there and back is no overlap.

    A second pass, only after an overlap, counts the writes in it by node. With `slots_move`, slots move between nodes one after
    the other, so two nodes may serve a shard but not a slot.
    """

    def __init__(self, slots_move: bool = False) -> None:
        self._slots_move = slots_move
        self._shard_of_lane: dict[int, int] = {}
        self._acknowledged: dict[tuple[int, str], WriteTimes] = {}
        self._overlaps: tuple[Overlap, ...] | None = None
        self._without_node = 0
        self.writes: dict[str, int] = {}

    def add(self, record: Record) -> None:
        if isinstance(record, Operation):
            if record.kind == "write" and record.outcome == "ok":
                self._add_write(record)
        elif isinstance(record, Lane):
            self._shard_of_lane[record.lane] = (record.slot if self._slots_move else record.shard) or 0

    def _add_write(self, operation: Operation) -> None:
        if operation.node is None:
            self._without_node += 1
            return
        key = (self._shard_of_lane.get(operation.lane, 0), operation.node)
        times = self._acknowledged.get(key)
        if times is None:
            times = self._acknowledged[key] = WriteTimes()
        times.acknowledge(operation.end)

    def _active_periods(self, shard: int, node: str) -> tuple[tuple[int, int], ...]:
        times = self._acknowledged[shard, node]
        span = times.span()
        if span is None:
            return ()
        pauses = tuple(times.gaps(IDLE_NS + 1))
        starts = (span[0], *(after for _, after in pauses))
        ends = (*(before for before, _ in pauses), span[1])
        return tuple(zip(starts, ends, strict=True))

    def overlaps(self) -> tuple[Overlap, ...]:
        """Every period in which two nodes of one shard were active, in order of time."""
        if self._overlaps is None:
            self._overlaps = tuple(sorted(self._find_overlaps(), key=lambda overlap: (overlap.start, overlap.shard)))
        return self._overlaps

    def _find_overlaps(self) -> Iterator[Overlap]:
        for (shard, one), (other_shard, other) in combinations(sorted(self._acknowledged), 2):
            if shard != other_shard:
                continue
            for low, high in self._active_periods(shard, one):
                for other_low, other_high in self._active_periods(shard, other):
                    start, end = max(low, other_low), min(high, other_high)
                    if start <= end:
                        yield Overlap(shard, (one, other), start, end)

    def needs_second_pass(self) -> bool:
        return bool(self.overlaps())

    def revisit(self, record: Record) -> None:
        if not (isinstance(record, Operation) and record.kind == "write" and record.outcome == "ok") or not record.node:
            return
        shard = self._shard_of_lane.get(record.lane, 0)
        for overlap in self.overlaps():
            if overlap.shard == shard and record.node in overlap.nodes and overlap.start <= record.end <= overlap.end:
                self.writes[record.node] = self.writes.get(record.node, 0) + 1
                return

    @property
    def seconds(self) -> float:
        """Longest period with two primaries that acknowledged writes."""
        return max((overlap.seconds for overlap in self.overlaps()), default=0.0)

    @property
    def is_complete(self) -> bool:
        """Whether every acknowledged write names its node. If not, there may be more overlaps."""
        return bool(self._acknowledged) and not self._without_node

    def check(self) -> Check:
        overlaps = self.overlaps()
        figures = {"seconds": round(self.seconds, 3), "intervals": len(overlaps), "writes": sum(self.writes.values())}
        if overlaps:
            longest = max(overlaps, key=lambda overlap: overlap.seconds)
            what = f"{'slot' if self._slots_move else 'shard'} {longest.shard}"
            summary = f"{' and '.join(longest.nodes)} both acknowledged writes of {what} for {longest.seconds:.3f} s"
            details = tuple(
                f"{plural(count, 'write')} acknowledged by {node} meanwhile" for node, count in sorted(self.writes.items())
            )
            return Check("split-brain", Verdict.FALSE, summary, figures, details)
        if not self.is_complete:
            count = f"{self._without_node:,} acknowledged writes do not name their node"
            return Check("split-brain", Verdict.UNKNOWN, count if self._without_node else "no write was acknowledged", figures)
        return Check("split-brain", Verdict.TRUE, "at no time did two nodes of a shard acknowledge writes", figures)
