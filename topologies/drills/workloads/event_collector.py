"""Collects the events of all workloads in one pass over a history, and has each workload judged."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from topologies.drills.events import Event, Fault, Phase, Record, Role, Stall, Tally
from topologies.drills.judge.checker import SinglePassChecker
from topologies.drills.judge.verdict import SECOND, Verdict
from topologies.drills.workloads.judgement import Facts, Finding, Interval
from topologies.drills.workloads.registry import WORKLOADS

if TYPE_CHECKING:
    from topologies.spec.objectives import Budget

LONG_STALL = 200_000_000
"""Nanoseconds. When the drill's own processes could not run for so long, instances and servers may have been late, too."""
CELLS = 240
SHORTEST_CELL = 50_000_000
MAX_MARKS = 500


class EventCollector(SinglePassChecker):
    """Keeps every event: workloads record hundreds per second, not millions. `sides`: how many processes played each workload."""

    def __init__(self, names: Sequence[str], sides: int = 1) -> None:
        self._names = names
        self._sides = sides
        self._events: dict[str, list[Event]] = defaultdict(list)
        self._tallies: dict[str, list[int]] = defaultdict(list)
        self._open_faults: dict[str, int] = {}
        self._faults: list[Interval] = []
        self._primaries: dict[int, set[str]] = defaultdict(set)
        self._two_primaries_since: dict[int, int] = {}
        self._two_primaries: list[Interval] = []
        self._stalls: list[Interval] = []
        self._stopped = 0
        self._latest = 0

    def add(self, record: Record) -> None:
        if isinstance(record, Event):
            self._events[record.use].append(record)
            self._latest = max(self._latest, record.end)
        elif isinstance(record, Tally):
            self._tallies[record.use].append(record.events)
        elif isinstance(record, Fault):
            if record.stage == "inject":
                self._open_faults.setdefault(record.fault, record.at)
            elif record.stage == "healed" and record.fault in self._open_faults:
                self._faults.append((self._open_faults.pop(record.fault), record.until))
        elif isinstance(record, Role):
            if record.seen_by == record.node:
                self._add_role(record)
        elif isinstance(record, Stall):
            if record.until - record.at >= LONG_STALL:
                self._stalls.append((record.at, record.until))
        elif isinstance(record, Phase) and record.name == "stop":
            self._stopped = record.at

    def _add_role(self, record: Role) -> None:
        """Notes when two nodes of a shard claim to be primary: clients still write to both."""
        primaries = self._primaries[record.shard]
        (primaries.add if record.role == "primary" else primaries.discard)(record.node)
        if len(primaries) > 1:
            self._two_primaries_since.setdefault(record.shard, record.at)
        elif record.shard in self._two_primaries_since:
            self._two_primaries.append((self._two_primaries_since.pop(record.shard), record.at))

    def findings(self, loss_budget: "Budget", waits: bool, zero: int, outages: Sequence[Interval] = ()) -> tuple[Finding, ...]:
        """What became of every workload; the time lines count from `zero`."""
        faults = [*self._faults, *((begin, self._latest) for begin in self._open_faults.values())]
        two_primaries = [*self._two_primaries, *((begin, self._latest) for begin in self._two_primaries_since.values())]
        faults = extend_faults(faults, two_primaries)
        stopped = self._stopped or self._latest
        findings = []
        for name in self._names:
            events = sorted(self._events[name], key=lambda event: event.start)
            tallies = self._tallies[name]
            complete = len(tallies) == self._sides and sum(tallies) == len(events)
            finding = WORKLOADS[name].examine(Facts(events, faults, loss_budget, waits, complete, stopped, self._stalls, outages))
            if not complete:
                missing = "what was left at the end could not be read"
                if len(tallies) == self._sides:
                    missing = f"{len(events):,} of {sum(tallies):,} events are there"
                finding = _incomplete(finding, f"the record is not complete: {missing}")
            findings.append(replace(finding, drawing=time_line(events, finding.bad, zero, stopped)))
        return tuple(findings)


def _incomplete(finding: Finding, reason: str) -> Finding:
    """A judge counts as lost whatever was not read back, so its words stand only where a promise is shown to be broken."""
    if finding.verdict is Verdict.FALSE:
        return replace(finding, complete=False, details=(reason, *finding.details))
    return replace(finding, complete=False, sentence=reason, details=(reason,), bad=())


def extend_faults(faults: Iterable[Interval], two_primaries: Sequence[Interval]) -> list[Interval]:
    """Faults, each extended to the end of the last period with two primaries that began in it.

    After a partition the old primary continues for a while (with Sentinel for some ten seconds), together with its clients.
    """
    return [(begin, max([end, *(until for since, until in two_primaries if begin <= since <= end)])) for begin, end in faults]


def time_line(events: Sequence[Event], bad: Iterable[int], zero: int, stopped: int) -> dict[str, Any]:
    """Plain data for the report: how many events of the load ended how, by their start, in seconds from `zero`."""
    events = [event for event in events if event.start <= stopped]  # reading back comes long after the load
    if not events:
        return {}
    first, last = events[0].start, events[-1].start
    width = max((last - first) // CELLS + 1, SHORTEST_CELL)
    counts: dict[str, list[int]] = {name: [0] * ((last - first) // width + 1) for name in ("ok", "fail", "info")}
    for event in events:
        counts[event.outcome][(event.start - first) // width] += 1
    marks = sorted({round((moment - zero) / SECOND, 3) for moment in bad if moment <= stopped})[:MAX_MARKS]
    return {**counts, "start": (first - zero) / SECOND, "width": width / SECOND, "bad": marks}
