"""Were acknowledged writes lost, when, and by which node were they acknowledged?"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection
from itertools import pairwise

from topologies.drills.events import Fault, Lane, Operation, Record
from topologies.drills.judge.checker import HistoryQuality
from topologies.drills.judge.lost_writes import WriteLedger
from topologies.drills.judge.verdict import EXAMPLES, SECOND, Check, Verdict
from topologies.util.plural import plural


def seconds_of_writes(lost: Collection[int], refused: Collection[int], kept: Collection[int] = ()) -> float:
    """From the first to the last of the lost writes, by the times at which they were acknowledged.

    A gap between two acknowledgements does not count when writes were refused in it. A primary that is cut off refuses them
    after a while, and may take a few more when the network is back, before it learns that it was replaced.
    """
    if not lost:
        return 0.0
    first, last = min(lost), max(lost)
    acknowledged = sorted(moment for moment in (*lost, *kept) if first <= moment <= last)
    refusals = sorted(refused)
    gaps = (
        later - earlier
        for earlier, later in pairwise(acknowledged)
        if bisect_left(refusals, earlier) == bisect_left(refusals, later)
    )
    return sum(gaps) / SECOND


class LostWrites:
    """A write is lost if it was acknowledged and the final read, which covered it, did not return it.

    A second pass, only after a loss, finds out when and by which node the lost writes were acknowledged.
    """

    def __init__(self, ledger: WriteLedger, quality: HistoryQuality) -> None:
        self._ledger = ledger
        self._quality = quality
        self._shard_of_lane: dict[int, int | None] = {}
        self._lost: defaultdict[tuple[int | None, str], list[int]] = defaultdict(list)
        self._kept: defaultdict[tuple[int | None, str], list[int]] = defaultdict(list)
        self._refused: defaultdict[tuple[int | None, str], list[int]] = defaultdict(list)
        """When the writes of a shard were answered by a node."""
        self._examples: list[str] = []
        self._backup_requested: int | None = None

    def add(self, record: Record) -> None:
        if isinstance(record, Lane):
            self._shard_of_lane[record.lane] = record.shard
        elif isinstance(record, Fault) and record.stage == "cut":
            self._backup_requested = record.at

    def needs_second_pass(self) -> bool:
        return self._ledger.counts.lost > 0

    def revisit(self, record: Record) -> None:
        if not (isinstance(record, Operation) and record.kind == "write" and record.outcome in ("ok", "fail")):
            return
        node = record.node or "unknown node"
        is_lost = record.outcome == "ok" and self._ledger.is_lost(record.lane, record.value)
        answers = self._lost if is_lost else self._kept if record.outcome == "ok" else self._refused
        answers[self._shard_of_lane.get(record.lane), node].append(record.end)
        if not is_lost:
            return
        if len(self._examples) < EXAMPLES:
            at = record.end / SECOND
            self._examples.append(f"lane {record.lane} write {record.value}, acknowledged by {node} at {at:.3f} s")

    @property
    def count(self) -> int:
        return self._ledger.counts.lost

    @property
    def span_seconds(self) -> float:
        """Seconds of writes that one shard has lost, at most. A budget in seconds of writes is compared with this."""
        shards: defaultdict[int | None, float] = defaultdict(float)
        for (shard, node), lost in self._lost.items():
            shards[shard] += seconds_of_writes(lost, self._refused[shard, node], self._kept[shard, node])
        return max(shards.values(), default=0.0)

    @property
    def is_complete(self) -> bool:
        """Whether it is known of every acknowledged write if it was kept or lost. If not, there may be more lost writes."""
        counts = self._ledger.counts
        return bool(counts.acknowledged) and self._quality.is_complete and not (counts.unread or counts.recorded_twice)

    def check(self) -> Check:
        counts = self._ledger.counts
        figures = {
            "acknowledged": counts.acknowledged,
            "refused": counts.refused,
            "unknown": counts.unknown,
            "unknown_but_kept": counts.unknown_kept,
            "lost": counts.lost,
            "unread": counts.unread,
            "lost_span_seconds": round(self.span_seconds, 3),
        }
        by_node = Counter[str]()
        for (_, node), lost in self._lost.items():
            by_node[node] += len(lost)
        nodes = tuple(f"{plural(count, 'lost write')} had been acknowledged by {node}" for node, count in sorted(by_node.items()))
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
        earliest = min((moment for lost in self._lost.values() for moment in lost), default=None)
        if earliest is not None and earliest < self._backup_requested:
            early = (self._backup_requested - earliest) / SECOND
            summary = f"writes are gone that were acknowledged up to {early:.3f} s before the backup was requested"
            return Check(name, Verdict.FALSE, summary, {"early_seconds": round(early, 3)})
        if not self.is_complete or not self._ledger.counts.kept:
            return Check(name, Verdict.UNKNOWN, "not every acknowledged write could be read back")
        return Check(name, Verdict.TRUE, "every write acknowledged before the backup was requested is there")
