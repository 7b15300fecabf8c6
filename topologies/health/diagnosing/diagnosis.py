"""The one definition of a healthy stack: turns facts into causes, their symptoms and what helps. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from topologies.health.diagnosing.causes import OWN, PRECEDENCE, Rule, can_work
from topologies.health.diagnosing.certificates import certificate_warnings, first_expiry
from topologies.health.diagnosing.copies import describe_stale
from topologies.health.diagnosing.hosts import majority_warnings, shared_hosts
from topologies.health.diagnosing.preconditions import with_first_steps
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import PlainProblem, Problem, StackState
from topologies.health.diagnosing.problems import WORST_FIRST, find_problems
from topologies.health.diagnosing.replication_problems import standby_link_problems, url_problems
from topologies.health.observing.facts import PAUSED, Facts
from topologies.health.observing.observation import Observation
from topologies.remedies import Advice, Message, Remedy, advised, as_message, in_order
from topologies.servers.replies import SLOT_COUNT
from topologies.stack.inventory import Inventory
from topologies.util.dates import day
from topologies.util.plural import plural

NEARLY_FULL = 0.9
"""Share of maxmemory from which a node that evicts nothing is worth a warning."""


@dataclass(frozen=True)
class Cause:
    """Problems of one kind with the same advice, and what follows from them.

    It has no `advice` while its command could not work, because an earlier cause must be solved first.
    """

    problems: tuple[Problem, ...]
    advice: tuple[Advice, ...]
    symptoms: tuple[Problem, ...] = ()
    stops_up: bool = False

    @property
    def message(self) -> Message:
        return advised(self.problems[0].text, *self.advice)


@dataclass(frozen=True)
class Diagnosis:
    """`causes` determine the state and `warnings` do not; `summary` describes a healthy stack."""

    causes: tuple[Cause, ...] = ()
    warnings: tuple[str, ...] = ()
    summary: str = ""

    @property
    def problems(self) -> tuple[Problem, ...]:
        return tuple(problem for cause in self.causes for problem in (*cause.problems, *cause.symptoms))

    @property
    def state(self) -> StackState:
        """The state of the worst problem. OK means that every shard accepts writes, and the declared guarantees hold."""
        return min((problem.state for problem in self.problems), key=WORST_FIRST.index, default=StackState.OK)

    @property
    def reasons(self) -> tuple[str, ...]:
        return tuple(problem.text for problem in self.problems)

    @property
    def advice(self) -> tuple[Advice, ...]:
        return in_order(step for cause in self.causes for step in cause.advice)

    @property
    def line(self) -> str:
        """The diagnosis in one line."""
        others = sum(len(cause.problems) for cause in self.causes) - 1
        if others < 0:
            return f"ok: {self.summary}"
        return f"{self.state}: {self.reasons[0]}" + (f" (and {others} more)" if others else "")


def diagnose(facts: Facts) -> Diagnosis:
    """Apply the rules of `causes.py` in their order. Each takes its causes and their symptoms out of the problems."""
    left, causes = list(_problems(facts)), list[Cause]()
    for rule in PRECEDENCE:
        found = _causes_of(rule, facts, left, is_up_stopped=any(cause.stops_up for cause in causes))
        if not found:
            continue
        named = {(problem.kind, problem.text) for cause in found for problem in cause.problems}
        nodes = {name for cause in found for problem in cause.problems for name in problem.nodes}
        left = [problem for problem in left if (problem.kind, problem.text) not in named]
        symptoms = [one for one in left if one.kind in rule.explains and (one.kind not in OWN or nodes.issuperset(one.nodes))]
        left = [problem for problem in left if problem not in symptoms]
        causes += [replace(found[0], symptoms=tuple(symptoms)), *found[1:]]
    causes += (Cause((problem,), (Remedy.UP(facts.stack),)) for problem in left)
    texts = {problem.text for cause in causes for problem in cause.problems}
    warnings = (str(warning) for warning in _warnings(facts, bool(causes)) if as_message(warning).reason not in texts)
    return Diagnosis(tuple(causes), tuple(warnings), "; ".join(_summary(facts)))


def diagnose_servers(observation: Observation, inventory: Inventory, refusals: Mapping[str, str] | None = None) -> Diagnosis:
    """Diagnose the servers alone, which is cheap enough to poll. Failovers and drills may have moved the roles."""
    return diagnose(Facts(inventory, observation, refusals or {}, judges_roles=False))


def _causes_of(rule: Rule, facts: Facts, problems: Sequence[Problem], is_up_stopped: bool) -> list[Cause]:
    groups: dict[tuple[ProblemKind, tuple[Advice, ...]], list[Problem]] = {}
    for problem, advice in rule.find(facts, problems):
        stopped = (Remedy.UP, Remedy.REPAIR) if is_up_stopped else ()
        working = (step for step in advice if can_work(step, facts) and not (step.remedy in stopped and not step.first))
        prepared = tuple(with_first_steps(step, facts.observation, facts.inventory) for step in working)
        groups.setdefault((problem.kind, prepared), []).append(problem)
    return [Cause(tuple(group), advice, stops_up=rule.stops_up) for (_, advice), group in groups.items()]


def _problems(facts: Facts) -> Iterator[Problem]:
    yield from find_problems(facts.observation, facts.inventory)
    for name, answer in facts.refusals.items():
        if answer != PAUSED:
            yield PlainProblem(ProblemKind.WRITES_REFUSED, (name,), f"{name} refuses writes: {answer.rstrip('.')}")
    if facts.judges_roles:
        yield from url_problems(facts.observation, facts.inventory)
    full = {blocked.node for blocked in facts.blocked}
    for name, text in facts.misrouted.items():
        if name not in full:
            yield PlainProblem(ProblemKind.ENDPOINT, (name,), text)


def _warnings(facts: Facts, has_problems: bool) -> Iterator[str | Message]:
    observation, inventory, other = facts.observation, facts.inventory, facts.other_site
    yield from certificate_warnings(observation)
    yield from majority_warnings(observation, inventory)
    yield from shared_hosts(observation, inventory)
    for node in observation.answering:
        if (info := node.info) is None:
            continue
        counted_bytes = info.used_memory_bytes - info.uncounted_memory_bytes
        share = counted_bytes / info.maxmemory_bytes if info.maxmemory_bytes else 0
        if share >= NEARLY_FULL and info.eviction == "noeviction":
            yield f"{node.name} uses {share:.0%} of its maxmemory and evicts nothing: it refuses writes at 100 %"
        if info.version != inventory.engine.version and not info.version.startswith(inventory.engine.version + "."):
            yield f"{node.name} runs {info.engine} {info.version}, provisioned was {inventory.engine.version}"
        if has_problems and node.is_stale and node.keys:
            yield describe_stale(node, observation.at)
    if other and other.observation and not (other.has_primary or observation.is_standby or _follows(other.observation)):
        yield advised(f"{other.name} does not follow this stack", Remedy.STATUS(other.name))
    for kept in facts.kept:
        if kept.has_lost_deletes:
            merge = Remedy.MERGE_KEPT(facts.stack, kept.name, when="to delete them again")
            yield advised(f"the kept files {kept.name} {kept.meaning}", merge)
    yield from facts.notes


def _follows(site: Observation) -> bool:
    return site.is_standby and not any(standby_link_problems(site))


def _standby_summary(site: Observation) -> str:
    return f"standby, {max(node.replication.standby_lag_seconds or 0 for node in site.nodes if node.replication)} s behind"


def _summary(facts: Facts) -> Iterator[str]:
    observation, inventory, other = facts.observation, facts.inventory, facts.other_site
    data = [node for node in observation.nodes if node.info]
    if inventory.topology == "cluster":
        shards = sum(1 for node in data if node.cluster and node.cluster.slots)
        yield f"{plural(shards, 'shard')} serve{'s' * (shards == 1)} all {SLOT_COUNT} slots, all {len(data)} nodes agree"
    elif observation.is_standby:
        yield _standby_summary(observation)
    else:
        primary = ", ".join(node.name for node in data if node.is_primary) or "nobody"
        yield f"{primary} is primary" + (f" with {plural(len(data) - 1, 'replica')} in sync" if len(data) > 1 else "")
    if inventory.sentinels and not observation.is_standby:
        yield f"{len(inventory.sentinels)} sentinels agree, quorum reached"
    if expires := first_expiry(observation):
        yield f"certificates are valid until {day(expires)}"
    if other and other.observation and not observation.is_standby and _follows(other.observation):
        yield f"{other.name} is its {_standby_summary(other.observation)}"
    if facts.backup_summary:
        yield f"backups: {facts.backup_summary}"
