"""From a history to answers: every check, every objective, and what the report draws, for each repetition.

Pure: the same history and criteria give the same answers, so a saved drill can be judged again.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from topologies.drills.events import Damage, Operation, Phase, Record, Start
from topologies.drills.judge.checker import Checker, HistoryQuality
from topologies.drills.judge.cluster_views import ClusterViews
from topologies.drills.judge.health_after_heal import HealthAfterHeal
from topologies.drills.judge.loss_verdict import LostWrites
from topologies.drills.judge.lost_writes import WriteLedger
from topologies.drills.judge.machine_stalls import MachineStalls
from topologies.drills.judge.objectives import Measured, compare_with_objectives
from topologies.drills.judge.one_primary import OnePrimary
from topologies.drills.judge.phantom_values import check_phantom_values
from topologies.drills.judge.redundancy import Redundancy
from topologies.drills.judge.roles_kept import RolesKept
from topologies.drills.judge.split_brain import SplitBrain
from topologies.drills.judge.stale_reads import StaleReads
from topologies.drills.judge.survival import Survival
from topologies.drills.judge.timeline import Timeline
from topologies.drills.judge.unavailability import MAIN, ShardWindow, Unavailability
from topologies.drills.judge.unnoticed import Unnoticed
from topologies.drills.judge.verdict import SECOND, Check, Figure, ObjectiveResult, Verdict, worst
from topologies.drills.workloads.event_collector import EventCollector
from topologies.drills.workloads.judgement import Finding
from topologies.spec.default_objectives import default_objectives
from topologies.spec.failover_time import FaultKind
from topologies.spec.failure_policy import FailurePolicy
from topologies.spec.objectives import Objectives

CHECKS_WITH_BUDGET = frozenset({"lost", "split-brain"})
"""An objective says how much of this is allowed, so a false answer of these checks is no failure by itself."""
CHECKS_OF_THE_END = frozenset({"window", "one-primary", "views", "redundancy", "roles-kept"})
"""They judge how the load ended or what was left. A repetition that was cut off never came to that."""
TIME_CHECKS = frozenset({"steady", "window", "unnoticed"})
"""A machine that stalls makes them fail, too."""


@dataclass(frozen=True)
class Criteria:
    """What a drill is judged by. `nodes` hold data; `observers` have a view of the stack (sentinels included)."""

    kind: FaultKind
    shards: tuple[int, ...]
    nodes: tuple[str, ...]
    observers: tuple[str, ...]
    objectives: Objectives
    policy: FailurePolicy | None
    """None for an external Redis, which has declared nothing and whose nodes the drill does not watch."""
    roles_kept: bool = False
    """Whether a `pulumi up` after the last repetition must have kept all roles."""
    workloads: tuple[str, ...] = ()
    """Workloads that were played, on so many `sides` of the network."""
    sides: int = 1
    waits: bool = False
    """Whether the applications waited for every replica after each write."""
    slots_move: bool = False
    """Whether slots move from shard to shard during the drill."""
    writes_name_nodes: bool = True
    """Whether a client can tell which node has acknowledged a write. Behind somebody's proxy it cannot."""


@dataclass(frozen=True)
class WorkloadResult:
    """What a drill did to one workload. `sentence` says it in the user's terms, `drawing` is its time line."""

    name: str
    title: str
    verdict: Verdict
    sentence: str
    outcomes: tuple[ObjectiveResult, ...]
    figures: Mapping[str, Figure] = field(default_factory=dict)
    details: tuple[str, ...] = ()
    drawing: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Repetition:
    """Everything that is known about one repetition, as plain data for the journal."""

    number: int
    verdict: Verdict
    checks: tuple[Check, ...]
    outcomes: tuple[ObjectiveResult, ...]
    windows: tuple[ShardWindow, ...]
    drawing: Mapping[str, Any]
    stalled_share: float | None = None
    """The share of the load's time in which the machine stalled, 0 to 1."""
    uses: tuple[WorkloadResult, ...] = ()

    def check(self, name: str) -> Check | None:
        return next((check for check in self.checks if check.name == name), None)

    def outcome(self, name: str) -> ObjectiveResult | None:
        return next((outcome for outcome in self.outcomes if outcome.name == name), None)

    def with_check(self, check: Check | None) -> "Repetition":
        """With one more check, which does not follow from the history."""
        if check is None:
            return self
        return replace(self, checks=(check, *self.checks), verdict=worst([self.verdict, check.verdict]))

    @property
    def hit(self) -> tuple[ShardWindow, ...]:
        """What clients on the main side observed on the shards that were hit."""
        return tuple(window for window in self.windows if window.hit and window.side == MAIN)

    @property
    def is_void(self) -> bool:
        """Whether nothing is unknown but times, while the machine stalled: the same drill can give an answer when it is quiet."""
        results = [(outcome.verdict, outcome.stalled > 0) for outcome in self.outcomes]
        results += [(check.verdict, check.name in TIME_CHECKS) for check in self.checks if not is_within_budget(check)]
        results += [(use.verdict, False) for use in self.uses]
        unknown = [is_time for verdict, is_time in results if verdict is Verdict.UNKNOWN]
        return self.verdict is Verdict.UNKNOWN and bool(self.stalled_share) and all(unknown)


def is_within_budget(check: Check) -> bool:
    """Whether the answer is false and an objective decides how much that matters. An unknown answer always matters."""
    return check.name in CHECKS_WITH_BUDGET and check.verdict is Verdict.FALSE


class RepetitionJudge:
    """All checkers over one repetition."""

    def __init__(self, criteria: Criteria, number: int) -> None:
        self._criteria = criteria
        self._number = number
        self._quality = HistoryQuality()
        self._ledger = WriteLedger()
        self._lost = LostWrites(self._ledger, self._quality)
        self._unavailability = Unavailability(by_client=criteria.slots_move or not criteria.writes_name_nodes)
        self._stale = StaleReads()
        self._split_brain = SplitBrain(criteria.slots_move)
        self._one_primary = OnePrimary(criteria.shards, criteria.nodes)
        self._views = ClusterViews(criteria.observers)
        self._redundancy = Redundancy(criteria.shards)
        self._roles = RolesKept()
        self._survival = Survival()
        self._health = HealthAfterHeal()
        self._unnoticed = Unnoticed()
        self._stalls = MachineStalls()
        self._timeline = Timeline(self._ledger)
        self._workloads = EventCollector(criteria.workloads, criteria.sides)
        judge_operations: tuple[Checker, ...] = (
            self._quality, self._ledger, self._unavailability, self._stale, self._split_brain, self._timeline,
            self._unnoticed,
        )  # fmt: skip
        self._checkers: tuple[Checker, ...] = (
            *judge_operations, self._lost, self._one_primary, self._views, self._redundancy, self._roles, self._survival,
            self._health, self._stalls, self._workloads,
        )  # fmt: skip
        self._add_operation = tuple(checker.add for checker in judge_operations)  # there are millions of operations
        self._add_other = tuple(checker.add for checker in self._checkers)

    def add(self, record: Record) -> None:
        """First pass."""
        for add in self._add_operation if type(record) is Operation else self._add_other:
            add(record)

    def for_second_pass(self) -> tuple[Checker, ...]:
        """Checkers that need all records again."""
        return tuple(checker for checker in self._checkers if checker.needs_second_pass())

    def result(self, is_last: bool) -> Repetition:
        """The answers, after both passes. `is_last`: it is the last repetition."""
        stalled, stalled_share = self._stalled()
        checks = self._check(is_last, stalled)
        windows = self._unavailability.windows()
        outcomes = compare_with_objectives(self._criteria.objectives, self._criteria.policy, self._measure(windows, stalled))
        workloads = tuple(_workload_result(finding) for finding in self._judge_workloads())
        verdicts = [check.verdict for check in checks if not is_within_budget(check)]
        verdict = worst([*verdicts, *(outcome.verdict for outcome in outcomes), *(one.verdict for one in workloads)])
        timeline = self._timeline.data()
        return Repetition(self._number, verdict, checks, outcomes, windows, timeline, stalled_share, workloads)

    def _stalled(self) -> tuple[float, float | None]:
        """For how long the machine stalled during the load, and as a share of that time."""
        start, end = self._timeline.begin, self._unavailability.load_ended
        if end is None or end <= start:
            return 0.0, None
        seconds = self._stalls.seconds(start, end)
        return seconds, seconds * SECOND / (end - start)

    def _check(self, is_last: bool, stalled: float) -> tuple[Check, ...]:
        policy = self._criteria.policy
        checks = [
            self._quality.check(),
            self._unavailability.check_steady(),
            self._check_window(stalled),
            self._lost.check(),
            check_phantom_values(self._ledger, self._quality),
        ]
        if self._criteria.writes_name_nodes:
            checks.append(self._split_brain.check())
        if policy is not None:
            checks += [self._one_primary.check(), self._views.check()]
        optional = (
            self._lost.check_before_backup(),
            self._survival.check(),
            self._health.check(),
            self._unnoticed.check(stalled),
        )
        checks += [check for check in optional if check is not None]
        if self._stale.reads:
            checks.append(self._stale.check())
        if policy is not None and policy.replicas:
            checks.append(self._redundancy.check())
        if self._criteria.roles_kept and is_last:
            checks.append(self._roles.check())
        if self._quality.ended:
            return tuple(checks)
        return tuple(
            replace(check, verdict=Verdict.UNKNOWN, summary=f"{check.summary}, when the repetition ended early")
            if check.name in CHECKS_OF_THE_END and check.verdict is Verdict.FALSE
            else check
            for check in checks
        )

    def _check_window(self, stalled: float) -> Check:
        check = self._unavailability.check()
        if check.verdict is not Verdict.FALSE or self._unavailability.still_refusing_seconds() > stalled:
            return check
        return replace(check, verdict=Verdict.UNKNOWN, summary=f"{check.summary}; but the machine stalled for {stalled:.3f} s")

    def _judge_workloads(self) -> tuple[Finding, ...]:
        """Applications that wait for every replica are promised what such applications can be promised."""
        criteria = self._criteria
        objectives = criteria.objectives
        if criteria.waits and criteria.policy is not None and criteria.policy.writes == "plain":
            objectives = default_objectives(replace(criteria.policy, writes="wait-all"))
        budget = objectives.lost.get(criteria.kind, 0.0)
        return self._workloads.findings(budget, criteria.waits, self._timeline.zero, self._unavailability.outages())

    def _measure(self, windows: tuple[ShardWindow, ...], stalled: float) -> Measured:
        main = [window for window in windows if window.side == MAIN and window.acknowledged]
        hit = [window for window in main if window.hit] or ([] if any(window.hit for window in windows) else main)
        others = [window for window in main if window not in hit]
        is_observed = self._quality.ended and not self._unavailability.hit_but_unobserved
        return Measured(
            kind=self._criteria.kind,
            unavailable=max((window.unavailable for window in hit), default=None) if is_observed else None,
            still_refusing=self._unavailability.still_refusing_seconds() if self._quality.ended else 0.0,
            others=len(others),
            others_gap=max((window.longest_gap for window in others), default=None),
            lost=self._lost.count,
            lost_span=self._lost.span_seconds,
            lost_is_complete=self._lost.is_complete,
            lost_open_end=self._lost.open_end,
            two_primaries=self._split_brain.seconds,
            two_primaries_is_complete=self._split_brain.is_complete,
            redundancy=self._redundancy.seconds,
            stalled=stalled,
            copies_waited=self._stalls.waited_seconds(*(self._redundancy.interval or (0, 0))),
        )


def _workload_result(finding: Finding) -> WorkloadResult:
    return WorkloadResult(
        finding.workload, finding.title, finding.verdict, finding.sentence, finding.outcomes, finding.figures, finding.details,
        finding.drawing,
    )  # fmt: skip


History = Callable[[], Iterable[Record]]
"""Starts a history from its beginning. It is called a second time only if a checker needs a second pass."""


def judge_history(history: History, criteria: Criteria) -> tuple[Repetition, ...]:
    """Judge every repetition in a history. A repetition begins with the phase `begin`."""
    judges: dict[int, RepetitionJudge] = {}
    damage_before: list[Damage] = []
    for number, record in _with_repetition(history()):
        if number is None:
            if isinstance(record, Damage):
                damage_before.append(record)
            continue
        judge = judges.get(number)
        if judge is None:
            judge = judges[number] = RepetitionJudge(criteria, number)
            for damage in damage_before:
                judge.add(damage)
        judge.add(record)
    again = {number: checkers for number, judge in judges.items() if (checkers := judge.for_second_pass())}
    if again:
        for number, record in _with_repetition(history()):
            for checker in again.get(number or 0, ()):
                checker.revisit(record)
    last = max(judges, default=0)
    return tuple(judge.result(is_last=number == last) for number, judge in judges.items())


def _with_repetition(records: Iterable[Record]) -> Iterator[tuple[int | None, Record]]:
    """Records with the number of their repetition; None before the first one."""
    number: int | None = None
    for record in records:
        if isinstance(record, Phase) and record.name == "begin":
            number = record.repetition
        if not isinstance(record, Start):
            yield number, record
