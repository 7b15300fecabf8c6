"""Observes, decides and repairs, stage by stage, until nothing is left that may be done.

Each step is recorded in a file on this machine, because a cluster that serves nobody cannot keep a journal. The lock of the
journal of moves keeps movers and other repairs away. An interrupted repair is simply started again: it needs no record to go on.
"""

import json
import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from topologies.checks.examination import gather_site_facts
from topologies.docker.containers.node_containers import Containers
from topologies.errors import Busy, CheckFailed, ToolkitError
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.diagnosing.functions import library_differences
from topologies.health.diagnosing.problem_types import Problem, SlotsWithoutPrimary
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.operations.converge.actions import act
from topologies.operations.converge.converge import converge, reach_shape, refuse_strangers
from topologies.operations.converge.functions import copy_functions
from topologies.operations.converge.hand_back import hand_back
from topologies.operations.converge.lost_data import settle_lost_data
from topologies.operations.converge.wait_until_settled import await_settled
from topologies.operations.reshard.journal import Journal, JournalEntry, timestamp
from topologies.operations.reshard.move_slots import Watch, resume
from topologies.operations.reshard.replaced_keys import describe_kept
from topologies.repair.evidence import CloserLook, look_closer
from topologies.repair.misplaced_keys import move_misplaced_keys
from topologies.repair.plan import RepairPlan, Step, plan_convergence, plan_repair
from topologies.repair.problem_types import PASSING, MissingPeer, UnreachableNode
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access
from topologies.util.plural import plural
from topologies.util.progress import Report

MOST_ROUNDS = 12
POLL_SECONDS = 0.25
SETTLE_SECONDS = 3.0
START_SECONDS = 6.0
MEET_SECONDS = 1.0
ACQUAINTED_SECONDS = 4.0
BAN_SECONDS = 90.0
WITHOUT_LOCK: frozenset[str] = frozenset({"takeover", "yield", "meet", "assign", "convince"})
"""Stages that are done without the lock when its slot is not served: they make the slot available again."""


@dataclass(frozen=True)
class Assessment:
    """What is wrong at one moment, and what would be done about it."""

    problems: tuple[Problem, ...]
    plan: RepairPlan


@dataclass(frozen=True)
class RepairResult:
    """What a repair found first, what it did, and what is left."""

    found: tuple[Problem, ...]
    did: tuple[str, ...]
    left: tuple[Problem, ...]
    held_back: tuple[str, ...]
    seconds: float


def assess(access: Access, accept_loss: bool = False) -> Assessment:
    """Say what is wrong and what would be done; changes nothing. Waits until what ends by itself has ended."""
    if access.inventory.topology != "cluster":
        return _assess_replication(access)
    with _repairing(access, accept_loss, _Record(Path(os.devnull))) as run:
        return run.assess()


def repair(
    access: Access,
    record: Path,
    accept_loss: bool = False,
    report: Report = print,
    watch: Watch = lambda _: None,
    show: Callable[[Assessment], None] = lambda _: None,
) -> RepairResult:
    """Do what `assess` says, until nothing is left to do; `show` gets the first assessment, `record` is the file for the steps.

    Raises Busy while another process moves slots or repairs, and the error of a step that fails: what was done before stays, and
    the next repair continues from there.
    """
    settle_lost_data(access, accept_loss, report)
    if access.inventory.topology != "cluster":
        return _repair_replication(access, _Record(record), report, show)
    with _repairing(access, accept_loss, _Record(record), report, watch) as run:
        return run.repair(show)


# Without a cluster, converging does everything that a repair can do


def _assess_replication(access: Access) -> Assessment:
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, access.inventory)
        refuse_strangers(observation)
        observation.require_open("a repair")
        return _assess_by_diagnosis(fleet, access, observation)


def _assess_by_diagnosis(fleet: Fleet, access: Access, observation: Observation) -> Assessment:
    diagnosis = diagnose(gather_site_facts(fleet, access, observation))
    return Assessment(diagnosis.problems, plan_convergence(diagnosis, access.inventory.stack))


def _repair_replication(access: Access, record: "_Record", report: Report, show: Callable[[Assessment], None]) -> RepairResult:
    began = time.monotonic()
    last = first = _assess_replication(access)
    show(first)
    did: list[str] = []
    for step in first.plan.steps:
        record.write(step, "begun")
        did += _converge(access, step, report)
        record.write(step, "done", "; ".join(did))
        last = _assess_replication(access)
    return RepairResult(first.problems, tuple(did), last.problems, last.plan.held_back, time.monotonic() - began)


def _converge(access: Access, step: Step, report: Report) -> list[str]:
    """Returns what was changed."""
    changes = converge(access, report).changes
    if published := access.inventory.published_primary:
        hand_back(access, published, report)
    return list(changes or (step.text,))


# A cluster


class _ClusterRepair:
    """A repair of one cluster, by one process."""

    def __init__(
        self, access: Access, fleet: Fleet, journal: Journal, accept_loss: bool, record: "_Record", report: Report, watch: Watch
    ) -> None:
        self._access = access
        self._fleet = fleet
        self._journal = journal
        self._accept_loss = accept_loss
        self._record = record
        self._report = report
        self._watch = watch
        self._latest: CloserLook | None = None

    def assess(self, after_takeover: bool = False) -> Assessment:
        """Look until problems that end by themselves have ended. Slots and membership come before everything else.

        A primary with older files starts its server only after a takeover (topologies/node/newer_copy.sh), and gets time for it.
        """
        started, inventory = time.monotonic(), self._access.inventory
        while True:
            latest = self._look()
            waited, observation = time.monotonic() - started, latest.slots.observation
            may_start = after_takeover and any(isinstance(problem, UnreachableNode) for problem in latest.problems)
            if waited >= max(_patience(latest), START_SECONDS if may_start else 0.0):
                if structural := (*latest.problems, *library_differences(observation, inventory)):
                    return Assessment(structural, plan_repair(structural, inventory, latest.ids, self._accept_loss, latest.idle))
                if waited >= SETTLE_SECONDS or not shape_problems(observation, inventory):
                    return _assess_by_diagnosis(self._fleet, self._access, observation)
            time.sleep(POLL_SECONDS)

    def repair(self, show: Callable[[Assessment], None]) -> RepairResult:
        began = time.monotonic()
        did: list[str] = []
        now = first = self.assess()
        show(first)
        for _ in range(MOST_ROUNDS):
            if not now.plan.steps:
                return RepairResult(first.problems, tuple(did), now.problems, now.plan.held_back, time.monotonic() - began)
            for step in now.plan.next:
                self._report(step.text)
            did += self._do(now.plan.next)
            now = self.assess(after_takeover=now.plan.next[0].stage == "takeover")
        left = "\n".join(f"  - {problem.text}" for problem in now.problems)
        raise CheckFailed(f"problems are left after {MOST_ROUNDS} rounds of repair:\n{left}")

    def _look(self) -> CloserLook:
        self._latest = look_closer(self._access, self._fleet, self._journal)
        return self._latest

    def _do(self, steps: Sequence[Step]) -> list[str]:
        """Do the steps of one stage; returns what came of each."""
        for step in steps:
            self._record.write(step, "begun")
        results = self._do_stage(steps)
        for step, result in zip(steps, results, strict=False):
            self._record.write(step, "done", result)
        return results

    def _do_stage(self, steps: Sequence[Step]) -> list[str]:
        stage = steps[0].stage
        if stage == "finish":
            resume(self._access, report=self._report, watch=self._watch)  # takes the lock itself
            return [step.text for step in steps]
        if stage == "converge":
            return _converge(self._access, steps[0], self._report)
        if stage == "roles":  # the lock is a key, which a primary without its replicas refuses
            return reach_shape(self._fleet, self._access, self._report)[0]
        if stage == "restart":
            return self._restart([step.restart for step in steps if step.restart])
        with self._locked(steps):
            return self._do_locked_stage(steps)

    def _do_locked_stage(self, steps: Sequence[Step]) -> list[str]:
        stage = steps[0].stage
        if stage == "meet":
            return self._introduce(steps)
        if stage == "home":
            return self._move_misplaced(steps)
        if stage == "functions":
            return copy_functions(self._access, self._last_observation, self._report)
        refusals = act(self._fleet, [action for step in steps for action in step.actions], self._access.credentials)
        for refusal in refusals:
            self._report(refusal)
        return [step.text for step in steps] + refusals

    @property
    def _last_observation(self) -> Observation:
        return (self._latest or self._look()).slots.observation

    def _restart(self, names: Sequence[str]) -> list[str]:
        """Restart servers that hang, and wait until they answer. No lock is needed, because they take part in nothing."""
        containers = Containers(self._access.inventory)
        for name in names:
            containers.restart(self._access.inventory.node(name), patience_seconds=0)

        def first_problem(observation: Observation) -> str | None:
            return next((problem for name in names if (problem := observation.of(name).problem)), None)

        _, problem = await_settled(self._fleet, containers, self._report, first_problem)
        if problem:
            raise CheckFailed("a restarted server does not answer: ", problem)
        return [f"{name} was started again and answers" for name in names]

    def _introduce(self, steps: Sequence[Step]) -> list[str]:
        """Introduce nodes to each other until they stay acquainted.

        A node bans an id that it was told to forget for a minute, and from Redis 7.2 on tells others to do the same with every
        ping. Raises CheckFailed when nodes do not know each other long after that.
        """
        results = [step.text for step in steps]
        began = quiet_since = time.monotonic()
        reported = False
        while time.monotonic() - quiet_since < ACQUAINTED_SECONDS:
            act(self._fleet, [action for step in steps for action in step.actions], self._access.credentials)
            time.sleep(MEET_SECONDS)
            self._journal.keep_lock()
            latest = self._look()
            left = [problem for problem in latest.problems if isinstance(problem, MissingPeer)]
            steps = plan_repair(left, self._access.inventory, latest.ids).steps
            now = time.monotonic()
            quiet_since = now if left else quiet_since
            if left and now - began > BAN_SECONDS:
                raise CheckFailed(f"nodes do not stay acquainted: {'; '.join(problem.text for problem in left)}")
            if left and not reported and now - began > ACQUAINTED_SECONDS:
                self._report("nodes ban what they were told to forget for up to a minute; they are introduced until that is over")
                reported = True
        return results

    def _move_misplaced(self, steps: Sequence[Step]) -> list[str]:
        ids = (self._latest or self._look()).ids
        lines = []
        for misplaced in [step.misplaced for step in steps if step.misplaced]:
            result = move_misplaced_keys(self._access, misplaced, ids, self._journal.keep_lock)
            lines.append(
                f"{result.moved:,} keys moved from {misplaced.node} to {misplaced.owner}, {result.deleted:,} copies were deleted "
                f"from {misplaced.node}"
            )
            if result.second_values:
                count = plural(len(result.second_values), "key")
                kept = describe_kept(result.second_values)
                lines.append(f"{count} had two values. Clients go on with that of {misplaced.owner}. The other one is {kept}")
            if result.unlinked:
                names = ", ".join(map(repr, result.unlinked))
                lines.append(f"{misplaced.owner} refused the compaction rules into {names}, which conflict with its own keys")
        return lines

    @contextmanager
    def _locked(self, steps: Sequence[Step]) -> Iterator[None]:
        """Hold the lock of moves, with a journal entry that says what is done."""
        stage = steps[0].stage
        self._journal.start_at((self._latest or self._look()).slots.observation)
        try:
            state = self._journal.wait_for_lock(self._report)
        except Busy:
            raise
        except ToolkitError as error:
            if stage not in WITHOUT_LOCK:
                raise
            self._report(f"continuing without the lock: {error!s}")
            yield
            return
        is_own = state.entry is None
        try:
            if is_own:
                self._journal.write(JournalEntry(self._journal.holder, timestamp(), f"repair: {steps[0].text}", {}, {}))
            yield
        finally:
            try:
                self._journal.unlock(delete=is_own)
            except ToolkitError as error:
                self._report(f"the lock could not be given back: {error!s}")


def _patience(latest: CloserLook) -> float:
    """How long problems have to last before they are believed, in seconds.

    The cluster needs time to notice that a primary is gone and to elect its successor; a primary that was cut off needs time
    before it serves clients again.
    """
    slots, problems = latest.slots, latest.problems
    cluster = slots.inventory.cluster
    timeout = cluster.node_timeout_ms / 1000 if cluster else 5.0
    leaderless = [problem for problem in problems if isinstance(problem, SlotsWithoutPrimary)]
    if any(problem.majority for problem in leaderless):
        return 2 * timeout + SETTLE_SECONDS
    silent = any(isinstance(problem, UnreachableNode) for problem in problems)
    rejoining = any(not slots.views[name].state_ok for name in set(slots.owners.values()))
    if (silent and slots.unserved and not leaderless) or rejoining:
        return 2 * timeout
    return SETTLE_SECONDS if any(isinstance(problem, PASSING) for problem in problems) else 0.0


class _Record:
    """A file with one line for each step; every line is on the disk before the next thing happens."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def write(self, step: Step, state: str, result: str = "") -> None:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        line: dict[str, object] = {"at": timestamp(), "state": state, "stage": step.stage, "step": step.text, "result": result}
        if state == "begun":
            line["commands"] = [[action.node, *map(str, command)] for action in step.actions for command in action.commands]
        with self._path.open("a") as file:
            file.write(json.dumps(line) + "\n")
            file.flush()
            os.fsync(file.fileno())


@contextmanager
def _repairing(
    access: Access,
    accept_loss: bool,
    record: _Record,
    report: Report = print,
    watch: Watch = lambda _: None,
) -> Iterator[_ClusterRepair]:
    nodes = access.inventory.data_nodes
    with Fleet(access, nodes) as fleet, Fleet(access, nodes) as journal_fleet:
        journal = Journal(journal_fleet, access.inventory)
        yield _ClusterRepair(access, fleet, journal, accept_loss, record, report, watch)
