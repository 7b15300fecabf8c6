"""The tools of the judges: facts about one workload in one repetition of a drill go in, a finding comes out."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any

from topologies.drills.events import Event
from topologies.drills.judge.loss_verdict import seconds_of_writes
from topologies.drills.judge.verdict import EXAMPLES, SECOND, Figure, ObjectiveResult, Verdict, worst

if TYPE_CHECKING:
    from topologies.spec.objectives import Budget

__all__ = ["EXAMPLES", "SECOND", "Event", "Facts", "Finding", "at", "limit", "lost", "measured", "unknown"]

Interval = tuple[int, int]
"""From, to, in nanoseconds of the history."""


@dataclass(frozen=True)
class Facts:
    """One workload in one repetition. `events` are sorted by their start.

    A fault lasts until it is healed, and until no two nodes of a shard claim to be primary. `loss_budget` is how many
    seconds of writes topology and policy may lose around this kind of fault. `waits`: the application waits for every
    replica. `complete`: no event is missing. `stopped` is the end of the load, `stalls` are the times in which the machine
    stood still, `outages` those in which a shard refused writes.
    """

    events: Sequence[Event]
    faults: Sequence[Interval] = ()
    loss_budget: "Budget" = 0.0
    waits: bool = False
    complete: bool = True
    stopped: int = 0
    stalls: Sequence[Interval] = ()
    outages: Sequence[Interval] = ()

    @cached_property
    def disturbances(self) -> tuple[Interval, ...]:
        """Faults, stalls, and outages that outlast a fault: a cluster takes writes only seconds after its nodes have started."""
        lasting = ((since, until) for since, until in self.outages if any(since <= end < until for _, end in self.faults))
        return (*self.faults, *self.stalls, *lasting)

    def of(self, *verbs: str) -> list[Event]:
        return [event for event in self.events if event.verb in verbs]

    def acknowledged(self, *verbs: str) -> list[Event]:
        return [event for event in self.of(*verbs) if event.outcome == "ok"]

    def near_fault(self, moment: int, before: float = 0.0, after: float = 0.0) -> bool:
        """Whether a moment lies in a fault, or at most so many seconds before or after one."""
        return any(begin - before * SECOND <= moment <= end + after * SECOND for begin, end in self.faults)

    def near_disturbance(self, moment: int, after: float) -> bool:
        """Whether a moment lies in a disturbance, or at most so many seconds after one."""
        return any(begin <= moment <= end + after * SECOND for begin, end in self.disturbances)

    def stalled_seconds(self, until: int, seconds: float) -> float:
        """How long the machine stood still in the `seconds` before `until`; a stall that reaches into them counts in full."""
        since = until - int(seconds * SECOND)
        return sum(max(0, min(end, until) - begin) for begin, end in self.stalls if end > since and begin < until) / SECOND


@dataclass(frozen=True)
class Finding:
    """What a drill did to a workload. `sentence` says it in the user's terms; `outcomes` are the promises with what was measured.

    `bad` are the moments at which something was lost or a promise was broken, for the report's time line.
    """

    sentence: str
    outcomes: tuple[ObjectiveResult, ...]
    figures: Mapping[str, Figure] = field(default_factory=dict)
    details: tuple[str, ...] = ()
    bad: tuple[int, ...] = ()
    complete: bool = True
    drawing: Mapping[str, Any] = field(default_factory=dict)
    workload: str = ""
    title: str = ""

    @property
    def verdict(self) -> Verdict:
        """An incomplete record never passes; what it shows to be broken is broken."""
        verdict = worst(outcome.verdict for outcome in self.outcomes)
        return Verdict.UNKNOWN if verdict is Verdict.TRUE and not self.complete else verdict


def limit(name: str, most: int | float, value: float, text: str, unit: str = "") -> ObjectiveResult:
    """A promise that a number stays within a limit."""
    verdict = Verdict.TRUE if value <= most else Verdict.FALSE
    return ObjectiveResult(name, "none" if most == 0 else f"{most:g}{unit}", None, float(value), verdict, text)


def measured(name: str, value: float, text: str) -> ObjectiveResult:
    """A number without a promise."""
    return ObjectiveResult(name, "measured only", None, float(value), Verdict.TRUE, text)


def unknown(name: str, text: str) -> ObjectiveResult:
    """A promise about which the record says nothing. That is never a pass."""
    return ObjectiveResult(name, "", None, None, Verdict.UNKNOWN, text)


def lost(facts: Facts, name: str, moments: Sequence[int], text: str) -> ObjectiveResult:
    """The promise that nothing is lost but what the policy allows: `loss_budget` seconds of writes around a fault.

    `moments` are the times at which the lost things were acknowledged. What was not read back is not lost but unknown.
    """
    if moments and not facts.complete:
        return unknown(name, f"{text}, but not everything was read back")
    if facts.loss_budget == "any":
        return measured(name, len(moments), text)
    away_from_faults = [moment for moment in moments if not facts.near_fault(moment, before=facts.loss_budget)]
    span = seconds_of_writes(moments, [event.end for event in facts.events if event.outcome == "fail"])
    is_met = not moments or (facts.loss_budget > 0 and not away_from_faults and span <= facts.loss_budget)
    allowed = "none" if facts.loss_budget == 0 else f"{facts.loss_budget:g} s of writes around a fault"
    if moments and facts.loss_budget:
        text += f", {span:.3f} s of writes, {len(away_from_faults)} of them away from any fault"
    return ObjectiveResult(name, allowed, None, float(len(moments)), Verdict.TRUE if is_met else Verdict.FALSE, text)


def nearest_to_faults(facts: Facts, moments: Iterable[int], count: int) -> list[int]:
    """The `count` moments nearest to a fault: in favour of the stack, where only the number of losses is known."""
    begins = [begin for begin, _ in facts.faults] or [facts.stopped]
    return sorted(moments, key=lambda moment: min(abs(moment - begin) for begin in begins))[:count]


def staleness(reads: Iterable[Event], writes: Iterable[Event]) -> list[tuple[float, Event]]:
    """For each read, how many seconds before its start a newer version than the one that it returned had been acknowledged."""
    versions: dict[str, list[tuple[int, int]]] = defaultdict(list)
    for write in writes:
        versions[write.subject].append((write.value, write.end))
    found = []
    for read in reads:
        newer = [end for version, end in versions[read.subject] if version > read.value]
        found.append((max(0, read.start - min(newer, default=read.start)) / SECOND, read))
    return found


def at(moment: int) -> str:
    """A moment, for details."""
    return f"{moment / SECOND:.3f} s"


HARM = ("lost", "missed", "denied", "overlaps", "came_back")
"""Figures that users notice."""
STRAIN = (
    "most_in_fault", "delivered_twice", "oldest_seconds", "latest_seconds", "latest_in_fault_seconds", "silence_seconds",
)  # fmt: skip
"""Figures that a fault increases without loss."""


def harm(figures: Mapping[str, Any]) -> float:
    """How much users noticed."""
    return float(sum(figures.get(name, 0) for name in HARM))


def severity(verdict: str, figures: Mapping[str, Any]) -> tuple[int, float, float]:
    """Orders findings of one workload in different runs: by verdict, then by harm, then by strain."""
    rank = {Verdict.TRUE: 0, Verdict.UNKNOWN: 1, Verdict.FALSE: 2}[Verdict(verdict)]
    return rank, harm(figures), float(sum(figures.get(name, 0) for name in STRAIN))
