"""Collects what the report draws: for each shard and side the writes over time, and the moments of faults and role changes."""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from topologies.drills.events import Client, Fault, Lane, Operation, Phase, Record, Role, Shed
from topologies.drills.judge.lost_writes import WriteLedger
from topologies.drills.judge.unavailability import MAIN, Place
from topologies.drills.judge.verdict import SECOND
from topologies.util import histogram

MAX_CELLS = 480
FIRST_WIDTH = 25_000_000


class Cell:
    """The writes of one shard in one time bucket. `lost` counts acknowledged writes, which are in `ok` too."""

    __slots__ = ("fail", "info", "latency", "lost", "ok", "slowest")

    def __init__(self) -> None:
        self.ok = 0
        self.fail = 0
        self.info = 0
        self.lost = 0
        self.latency: Counter[int] = Counter()
        self.slowest = 0

    def add_latency(self, nanoseconds: int) -> None:
        self.latency[histogram.bucket_of(nanoseconds / SECOND)] += 1
        self.slowest = max(self.slowest, nanoseconds)

    def percentile(self, share: float) -> int | None:
        """A latency in nanoseconds, within 1 %; None without acknowledged writes."""
        return min(self.slowest, round(histogram.percentile(self.latency, share) * SECOND)) if self.latency else None

    def merge(self, other: "Cell") -> None:
        self.ok += other.ok
        self.fail += other.fail
        self.info += other.info
        self.lost += other.lost
        self.latency.update(other.latency)
        self.slowest = max(self.slowest, other.slowest)


class CellSeries:
    """Cells of equal length. When there are more than MAX_CELLS, neighbours are merged and the length doubles."""

    def __init__(self, start: int) -> None:
        self.start = start
        self.width = FIRST_WIDTH
        self.cells: list[Cell] = []

    def at(self, moment: int) -> Cell:
        """The cell of a moment in nanoseconds; earlier moments than the start belong to the first cell."""
        while (number := max(0, (moment - self.start) // self.width)) >= MAX_CELLS:
            self._merge_neighbours()
        while number >= len(self.cells):
            self.cells.append(Cell())
        return self.cells[number]

    def _merge_neighbours(self) -> None:
        merged = self.cells[0::2]
        for one, other in zip(merged, self.cells[1::2], strict=False):
            one.merge(other)
        self.cells, self.width = merged, self.width * 2

    def widen(self, width: int) -> None:
        """Merge until cells are at least `width` long, so that several series can be drawn over each other."""
        while self.width < width:
            self._merge_neighbours()

    def data(self) -> dict[str, Any]:
        """Per cell the counts, and p50, p99 and maximum of the latency of acknowledged writes in ms (or None)."""

        def percentile(share: float) -> Sequence[float | None]:
            return [_milliseconds(cell.percentile(share)) for cell in self.cells]

        return {
            "width": self.width / SECOND,
            "ok": [cell.ok for cell in self.cells],
            "fail": [cell.fail for cell in self.cells],
            "info": [cell.info for cell in self.cells],
            "lost": [cell.lost for cell in self.cells],
            "p50": percentile(0.5),
            "p99": percentile(0.99),
            "max": [_milliseconds(cell.slowest) if cell.latency else None for cell in self.cells],
        }


def _milliseconds(nanoseconds: int | None) -> float | None:
    return None if nanoseconds is None else round(nanoseconds / 1e6, 3)


class Timeline:
    """Builds the timeline from a history. After a loss, a second pass finds when the lost writes were acknowledged."""

    def __init__(self, ledger: WriteLedger) -> None:
        self._ledger = ledger
        self._begin: int | None = None
        self._side_of_client: dict[int, str] = {}
        self._place_of_lane: dict[int, Place] = {}
        self._series: dict[Place, CellSeries] = {}
        self._marks: list[Fault | Role | Phase] = []
        self._injected: int | None = None

    def add(self, record: Record) -> None:
        if isinstance(record, Operation):
            if record.kind == "write":
                self._add_write(record)
        elif isinstance(record, Shed):
            step = (record.end - record.start) / max(record.writes, 1)
            for number in range(record.writes):
                self._cell(record.lane, int(record.start + number * step)).fail += 1
        elif isinstance(record, Client):
            self._side_of_client[record.client] = record.side
        elif isinstance(record, Lane):
            self._place_of_lane[record.lane] = Place(record.shard or 0, self._side_of_client.get(record.client, MAIN))
        elif isinstance(record, Fault | Role | Phase):
            self._marks.append(record)
            if isinstance(record, Fault) and record.stage == "inject" and self._injected is None:
                self._injected = record.at

    def needs_second_pass(self) -> bool:
        return self._ledger.counts.lost > 0

    def revisit(self, record: Record) -> None:
        if not (isinstance(record, Operation) and record.kind == "write" and record.outcome == "ok"):
            return
        if self._ledger.is_lost(record.lane, record.value):
            self._cell(record.lane, record.start - record.late).lost += 1

    def _cell(self, lane: int, planned: int) -> Cell:
        place = self._place_of_lane.get(lane, Place(0, MAIN))
        series = self._series.get(place)
        if series is None:
            if self._begin is None:
                self._begin = planned
            series = self._series[place] = CellSeries(self._begin)
        return series.at(planned)

    def _add_write(self, operation: Operation) -> None:
        cell = self._cell(operation.lane, operation.start - operation.late)
        if operation.outcome == "ok":
            cell.ok += 1
            cell.add_latency(operation.latency)
        elif operation.outcome == "fail":
            cell.fail += 1
        else:
            cell.info += 1

    @property
    def begin(self) -> int:
        """The time of the first write."""
        return self._begin or 0

    @property
    def zero(self) -> int:
        """The origin of the timeline: the time of the fault, or of the first write if there was no fault."""
        return self._injected if self._injected is not None else self.begin

    def data(self) -> dict[str, Any]:
        """Plain data for the journal; times in seconds."""
        width = max((series.width for series in self._series.values()), default=0)
        lanes = []
        for place, series in sorted(self._series.items(), key=lambda item: (item[0].shard, item[0].side != MAIN)):
            series.widen(width)
            start = (series.start - self.zero) / SECOND
            lanes.append({"shard": place.shard, "side": place.side, "start": start, **series.data()})
        marks = [_mark(mark, self.zero) for mark in sorted(self._marks, key=lambda mark: mark.at)]
        return {"lanes": lanes, "marks": marks}


def _mark(mark: Fault | Role | Phase, zero: int) -> dict[str, Any]:
    at = round((mark.at - zero) / SECOND, 4)
    if isinstance(mark, Fault):
        until = round((mark.until - zero) / SECOND, 4)
        return {
            "what": "fault", "at": at, "until": until, "fault": mark.fault, "stage": mark.stage, "text": mark.text,
            "targets": list(mark.targets), "shards": list(mark.shards),
        }  # fmt: skip
    if isinstance(mark, Role):
        return {"what": "role", "at": at, "node": mark.node, "shard": mark.shard, "role": mark.role, "by": mark.seen_by}
    return {"what": "phase", "at": at, "name": mark.name}
