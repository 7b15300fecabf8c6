"""Were acknowledged writes lost, when, and by which node were they acknowledged?"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from itertools import pairwise

from topologies.drills.events import Fault, KeyCount, Lane, Operation, Record
from topologies.drills.judge.checker import HistoryQuality
from topologies.drills.judge.lost_writes import WriteLedger
from topologies.drills.judge.verdict import EXAMPLES, SECOND, Check, Figure, Verdict
from topologies.util.plural import plural

OLDEST_IS_LOST = "the drill's oldest write is lost too, so older data may be gone"
NEWEST_IS_LOST = "writes were still being lost when the load ended"


def seconds_of_writes(lost: Collection[int], refused: Collection[int]) -> float:
    """From the first to the last of the lost writes of a workload. A gap in which writes were refused does not count."""
    refusals = sorted(refused)
    gaps = (
        later - earlier
        for earlier, later in pairwise(sorted(lost))
        if bisect_left(refusals, earlier) == bisect_left(refusals, later)
    )
    return sum(gaps) / SECOND


@dataclass
class _Loss:
    """A period in which one client lost every write: from the first acknowledgement until it sent a write that is not lost."""

    start: int
    end: int
    last_acknowledged: int


def _seconds_covered(losses: Collection[_Loss]) -> float:
    """For how long at least one client lost its writes, up to the last lost write."""
    last = max(loss.last_acknowledged for loss in losses)
    total = 0
    counted_until = min(loss.start for loss in losses)
    for loss in sorted(losses, key=lambda loss: loss.start):
        end = min(loss.end, last)
        total += max(0, end - max(loss.start, counted_until))
        counted_until = max(counted_until, end)
    return total / SECOND


class LostWrites:
    """A write is lost if it was acknowledged and the final read, which covered it, did not return it.

    A second pass, only after a loss, finds out when and by which node the lost writes were acknowledged.
    """

    def __init__(self, ledger: WriteLedger, quality: HistoryQuality) -> None:
        self._ledger = ledger
        self._quality = quality
        self._shard_of_lane: dict[int, int | None] = {}
        self._losses: defaultdict[int | None, list[_Loss]] = defaultdict(list)
        """By shard."""
        self._ongoing: dict[int, _Loss] = {}
        """By lane, if its latest write is lost."""
        self._lanes_with_kept_write: set[int] = set()
        self._is_oldest_lost = False
        self._lost_by_node = Counter[str]()
        self._examples: list[str] = []
        self._backup_requested: int | None = None
        self._key_counts: dict[str, Figure] = {}

    def add(self, record: Record) -> None:
        if isinstance(record, Lane):
            self._shard_of_lane[record.lane] = record.shard
        elif isinstance(record, Fault) and record.stage == "cut":
            self._backup_requested = record.at
        elif isinstance(record, KeyCount):
            self._key_counts[f"keys_{record.moment}"] = record.keys

    def needs_second_pass(self) -> bool:
        return self._ledger.counts.lost > 0

    def revisit(self, record: Record) -> None:
        if not (isinstance(record, Operation) and record.kind == "write"):
            return
        if self._ledger.is_lost(record.lane, record.value):
            self._add_lost(record)
            return
        if record.outcome == "ok":
            self._lanes_with_kept_write.add(record.lane)
        if loss := self._ongoing.pop(record.lane, None):
            loss.end = record.start

    def _add_lost(self, write: Operation) -> None:
        if write.lane not in self._ongoing:
            self._ongoing[write.lane] = _Loss(write.end, write.end, write.end)
            self._losses[self._shard_of_lane.get(write.lane)].append(self._ongoing[write.lane])
        loss = self._ongoing[write.lane]
        loss.end = write.end
        loss.last_acknowledged = write.end
        if write.lane not in self._lanes_with_kept_write:
            self._is_oldest_lost = True
        node = write.node or "unknown node"
        self._lost_by_node[node] += 1
        if len(self._examples) < EXAMPLES:
            at = write.end / SECOND
            self._examples.append(f"lane {write.lane} write {write.value}, acknowledged by {node} at {at:.3f} s")

    @property
    def count(self) -> int:
        return self._ledger.counts.lost

    @property
    def span_seconds(self) -> float:
        """Seconds of writes that one shard has lost, at most. A budget in seconds of writes is compared with this."""
        return max(map(_seconds_covered, self._losses.values()), default=0.0)

    @property
    def open_end(self) -> str | None:
        """Why the loss may be longer than the load shows, or None if kept writes enclose it."""
        if self._is_oldest_lost:
            return OLDEST_IS_LOST
        return NEWEST_IS_LOST if self._ongoing else None

    @property
    def is_complete(self) -> bool:
        """Whether it is known of every acknowledged write if it was kept or lost. If not, there may be more lost writes."""
        counts = self._ledger.counts
        return bool(counts.acknowledged) and self._quality.is_complete and not (counts.unread or counts.recorded_twice)

    def check(self) -> Check:
        counts = self._ledger.counts
        figures: dict[str, Figure] = {
            "acknowledged": counts.acknowledged,
            "refused": counts.refused,
            "unknown": counts.unknown,
            "unknown_but_kept": counts.unknown_kept,
            "lost": counts.lost,
            "unread": counts.unread,
            "lost_span_seconds": round(self.span_seconds, 3),
            "lost_span_is_minimum": self.open_end is not None,
            **self._key_counts,
        }
        by_node = sorted(self._lost_by_node.items())
        nodes = tuple(f"{plural(count, 'lost write')} had been acknowledged by {node}" for node, count in by_node)
        verdict, summary = self._judge()
        return Check("lost", verdict, summary, figures, (*nodes, *self._examples, *self._ledger.read_errors))

    def _judge(self) -> tuple[Verdict, str]:
        counts = self._ledger.counts
        acknowledged = plural(counts.acknowledged, "acknowledged write")
        if counts.lost:
            also = f"; {counts.unread:,} more could not be read" if counts.unread else ""
            return Verdict.FALSE, f"{counts.lost:,} of {acknowledged} are gone{also}"
        if counts.unread:
            return Verdict.UNKNOWN, f"{counts.unread:,} of {acknowledged} could not be read back"
        if not counts.acknowledged:
            return Verdict.UNKNOWN, "no write was acknowledged, so nothing is proven"
        if counts.recorded_twice:
            return Verdict.UNKNOWN, f"the history contains {plural(counts.recorded_twice, 'write')} twice"
        if not self._quality.is_complete:
            return Verdict.UNKNOWN, f"none of {acknowledged} on record is gone, but the record is not complete"
        return Verdict.TRUE, f"all {acknowledged} are there"

    def check_before_backup(self) -> Check | None:
        """Is everything there that was acknowledged before the backup was requested? None if the drill made no backup."""
        if self._backup_requested is None:
            return None
        name = "before-cut"
        earliest = min((loss.start for losses in self._losses.values() for loss in losses), default=None)
        if earliest is not None and earliest < self._backup_requested:
            early = (self._backup_requested - earliest) / SECOND
            summary = f"writes are gone that were acknowledged up to {early:.3f} s before the backup was requested"
            return Check(name, Verdict.FALSE, summary, {"early_seconds": round(early, 3)})
        if not self.is_complete or not self._ledger.counts.kept:
            return Check(name, Verdict.UNKNOWN, "not every acknowledged write could be read back")
        return Check(name, Verdict.TRUE, "every write acknowledged before the backup was requested is there")
