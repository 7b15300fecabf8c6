"""Brings a running stack to its declared shape: observe, decide, act, until nothing is left to do or to wait for.

Every round decides anew, so an interrupted run is simply run again. Roles that the servers have taken over themselves are kept.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from topologies.errors import CheckFailed, NotOurs, ToolkitError, Unreachable
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.gather import with_ages
from topologies.health.observing.data_work import DataWork, SlowAnswers, is_copying
from topologies.health.observing.drift import settings_drift
from topologies.health.observing.key_counts import with_missing_keys
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.trial_writes import try_writes
from topologies.operations.converge.actions import CONFIRMED, Action, Addresses, Decision, Overdue, Wait, act, decision
from topologies.operations.converge.closed_nodes import align_replicas
from topologies.operations.converge.cluster import decide_cluster
from topologies.operations.converge.cluster_bus import ClusterBus
from topologies.operations.converge.encryption import switch_encryption
from topologies.operations.converge.endpoints import await_endpoints
from topologies.operations.converge.forgotten_nodes import ForgottenNodes
from topologies.operations.converge.functions import copy_functions
from topologies.operations.converge.incomplete_replicas import copy_again
from topologies.operations.converge.logins import restore_logins_and_addresses, restore_users
from topologies.operations.converge.looping_replicas import LoopingReplicas
from topologies.operations.converge.parameters import settle_parameters
from topologies.operations.converge.replication import decide_replication
from topologies.operations.converge.sentinels import decide_sentinels
from topologies.operations.converge.silent_nodes import SilentNodes
from topologies.operations.converge.standby_links import assign_site_roles, step_down_if_replaced, update_standby
from topologies.operations.converge.standby_roles import decide_standby
from topologies.remedies import Message, Remedy, advised, joined
from topologies.servers.closed_for_restore import backup_to_come
from topologies.servers.node_connections import FREE_PORT, Fleet
from topologies.servers.timeouts import SETTINGS_TIMEOUTS
from topologies.stack.inventory import Access, Inventory
from topologies.util import real_time as time
from topologies.util.progress import Report

BASE_SECONDS = 60.0
FIRST_POLL_SECONDS = 0.01
LAST_POLL_SECONDS = 0.25
SOUND_SECONDS = 20.0
"""Time for a cluster to heal itself: after 5 s it migrates a spare replica to a primary that has none."""
ABSENCE_SECONDS = 5.0
"""While hosts are down, a wait that lasts longer than this is assumed to depend on them."""
QUIET_SECONDS = 1.0
"""A wait is reported when it lasts longer than this."""

Check = Callable[[Observation, Inventory], None]
"""Sees every observation before it is acted on, and raises to stop the convergence."""


def accept_any(_observation: Observation, _inventory: Inventory) -> None:
    """The `Check` that stops nothing."""


@dataclass(frozen=True)
class ConvergeResult:
    """The changes made (none if the stack was already as declared), the duration and the last observation."""

    changes: tuple[str, ...]
    seconds: float
    observation: Observation


@dataclass
class _Memory:
    """How long each wait has lasted without interruption, and when which action was sent."""

    since: dict[str, float] = field(default_factory=dict)
    reported: set[str] = field(default_factory=set)
    sent: dict[tuple[object, ...], float] = field(default_factory=dict)

    def due(self, actions: tuple[Action, ...], now: float) -> tuple[Action, ...]:
        """Return the actions whose retry interval has passed, and record them as sent."""
        due = tuple(a for a in actions if now - self.sent.get((a.node, a.commands), float("-inf")) >= a.again_after_seconds)
        self.sent.update({(a.node, a.commands): now for a in due if a.again_after_seconds})
        return due

    def only_waits(self, step: Decision, now: float) -> bool:
        """Whether only waits remain, all older than ABSENCE_SECONDS and none for a primary's confirmation."""
        lasting = all(now - self.since.get(wait.key, now) > ABSENCE_SECONDS and wait.key != CONFIRMED for wait in step.waits)
        return lasting and not step.actions

    def update(self, waits: tuple[Wait, ...], now: float, report: Report) -> Overdue:
        keys = {wait.key for wait in waits}
        self.since = {key: start for key, start in self.since.items() if key in keys}
        overdue = set()
        for wait in waits:
            lasted = now - self.since.setdefault(wait.key, now)
            if wait.patience_seconds is not None and lasted >= wait.patience_seconds:
                overdue.add(wait.key)
            if lasted > QUIET_SECONDS and wait.key not in self.reported:
                self.reported.add(wait.key)
                report(f"waiting for {wait.text}")
        return frozenset(overdue)


def converge(
    access: Access,
    report: Report = print,
    seconds: float | None = None,
    gone: Addresses = frozenset(),
    is_other_trust: bool = False,
    check: Check = accept_any,
) -> ConvergeResult:
    """Form, repair and complete a stack; `report` gets one line for each change and each longer wait.

    `gone` are addresses of nodes that have just left the stack; for `seconds` and errors see `reach_shape`, for `is_other_trust`
    `switch_encryption`. Also raises CheckFailed when a server refuses a parameter, or when anything is still wrong at the end.
    """
    started = time.monotonic()
    with Fleet(access) as fleet:
        switch_encryption(access, fleet, report, is_other_trust)
        complete = restore_logins_and_addresses(access, fleet, report)
        step_down_if_replaced(fleet, access, report)
        changes, observation = reach_shape(fleet, access, report, seconds, gone, check=check)
        with Fleet(access, timeouts=SETTINGS_TIMEOUTS) as patient:
            changes += [] if complete else restore_users(access, patient, report)
            settled = settle_parameters(access, patient, observation, report)
        observation = _await_sound(fleet, access, observe_fleet(fleet, access.inventory) if settled else observation, report)
        refusals = try_writes(fleet, observation)
    await_endpoints(access, report)
    update_standby(access, observation, report)
    for cause in diagnose_servers(observation, access.inventory, refusals).causes:  # what only the user can fix
        if not (cause.problems[0].kind is ProblemKind.CLOSED and _is_restored_next(observation, access.inventory)):
            report(cause.message.text)
    return ConvergeResult((*changes, *settled), time.monotonic() - started, observation)


def _is_restored_next(observation: Observation, inventory: Inventory) -> bool:
    """Whether the stack is new, and `up` restores the backup of its spec after this."""
    source = inventory.declared.restore_from
    return source is not None and {node.closed_for for node in observation.closed_nodes} == {backup_to_come(source.stack)}


def _await_sound(fleet: Fleet, access: Access, observation: Observation, report: Report) -> Observation:
    """Wait for transient problems and drift to clear. Raises CheckFailed with those that remain."""
    inventory, quiet_since = access.inventory, time.monotonic()
    looping = LoopingReplicas(fleet, inventory, report)
    work = DataWork(report)
    while problems := _what_is_left(fleet, access, observation):
        if failed := looping.check(observation):
            raise CheckFailed(f"stack {inventory.stack} is not complete: ", failed, "\n", _ways_out(observation, inventory))
        now = time.monotonic()
        if work.advances(observation):
            quiet_since = now
        if now - quiet_since > SOUND_SECONDS:
            listed = "\n".join(f"  - {problem}" for problem in problems)
            ways = _ways_out(observation, inventory)
            raise CheckFailed(f"stack {inventory.stack} has its declared shape, but not everything works:\n{listed}\n", ways)
        _pause(now - quiet_since)
        observation = observe_fleet(fleet, inventory)
    return observation


def _what_is_left(fleet: Fleet, access: Access, observation: Observation) -> list[str]:
    if problems := shape_problems(observation, access.inventory):
        return [problem.text for problem in problems]
    return [str(drift) for drift in settings_drift(fleet, access, observation)]


def reach_shape(
    fleet: Fleet,
    access: Access,
    report: Report,
    seconds: float | None = None,
    gone: Addresses = frozenset(),
    away: Collection[str] = (),
    check: Check = accept_any,
) -> tuple[list[str], Observation]:
    """Act until roles and views are as declared; returns what was changed, and the last observation.

    While nodes are `away`, because their Docker host is down, it returns once only waits remain.

    Takes at most `seconds`. By default that is a minute and what the declared timeouts need, after nodes have loaded and copied.
    Raises NotOurs when a server answers that is not of this stack, CheckFailed when data would be lost, a node cannot start or
    the time is over, Unreachable when nodes still do not answer then.
    """
    inventory = access.inventory
    limit = default_seconds(inventory) if seconds is None else seconds
    started = time.monotonic()
    memory, overdue, silent_nodes = _Memory(), frozenset[str](), SilentNodes(inventory, report)
    looping = LoopingReplicas(fleet, inventory, report)
    work = DataWork(report)
    slow_answers = SlowAnswers(fleet)
    changes: list[str] = []
    refusals: list[str] = []
    is_placed = False
    worked_at = started
    forgotten = ForgottenNodes()
    bus = ClusterBus(fleet, inventory, report)
    while True:
        observation = _with_copy_ages(observe_fleet(fleet, inventory), inventory)
        observation = with_missing_keys(fleet, observation, inventory)
        refuse_strangers(observation)
        check(observation, inventory)
        bus.protect_answering(observation)
        align_replicas(access, observation, report)
        step = decide(observation, inventory, overdue, gone)
        is_done = not forgotten.may_be_dropped(observation) and step.is_done
        if is_done or (away and memory.only_waits(step, time.monotonic()) and not is_copying(observation)):
            if not is_placed and decide_standby(observation, inventory) is not None:
                assign_site_roles(fleet, access, observation, report)
                is_placed, started = True, time.monotonic()
                continue
            copied = copy_functions(access, observation, report)
            return changes + copied, observe_fleet(fleet, inventory) if copied else observation
        actions = memory.due(step.actions, time.monotonic())
        for action in actions:
            if action.text and action.text not in changes:
                changes.append(action.text)
                report(action.text)
        refusals = act(fleet, actions, access.credentials) or refusals
        now = time.monotonic()
        overdue = memory.update(step.waits, now, report)
        if seconds is None and work.advances(slow_answers.added_to(observation)):
            worked_at = now
        if now - max(started, worked_at) > limit + forgotten.further_seconds:
            raise _timed_out(observation, inventory, step, refusals, now - started)
        if failed := silent_nodes.check(observation, ignored=away) or looping.check(observation):
            raise CheckFailed(f"stack {inventory.stack} is not complete: ", failed, "\n", _ways_out(observation, inventory))
        _pause(now - started)


def _with_copy_ages(observation: Observation, inventory: Inventory) -> Observation:
    """Add the ages of stale copies when one of them may have to replace a lost primary. Reading them is slow."""
    nodes = observation.data_nodes(inventory)
    is_due = any(node.is_blank for node in nodes) or not any(node.is_primary for node in nodes)
    return with_ages(observation, inventory) if is_due and all(node.reachable for node in nodes) else observation


def decide(
    observation: Observation, inventory: Inventory, overdue: Overdue = frozenset(), gone: Addresses = frozenset()
) -> Decision:
    """The next steps for any topology. Pure; raises as the deciding functions of each topology do."""
    if actions := copy_again(observation):
        return decision(actions)
    if inventory.topology == "cluster":
        return decide_cluster(observation, inventory, overdue)
    if (standby := decide_standby(observation, inventory)) is not None:
        return standby
    step = decide_replication(observation, inventory, overdue)
    primaries = [node.name for node in observation.nodes if node.is_primary]
    copying = any(wait.key == "links" for wait in step.waits)
    if not inventory.sentinels or step.actions or copying or len(primaries) != 1:
        return step
    watching = decide_sentinels(observation, inventory, primaries[0], overdue, gone)
    return decision(watching.actions, (*step.waits, *watching.waits))


def refuse_strangers(observation: Observation) -> None:
    """Raise NotOurs when a server that is not of this stack answers in place of one of its nodes."""
    for node in observation.nodes:
        if node.foreign:
            raise NotOurs(node.problem or f"{node.name} is not of this stack", Remedy.UP(observation.stack, first=FREE_PORT))


def default_seconds(inventory: Inventory) -> float:
    """A minute, and three rounds of failure detection and election at the declared timeouts."""
    cluster = 4 * 3 * inventory.cluster.node_timeout_ms / 1000 if inventory.cluster else 0.0
    sentinel = 3 * inventory.sentinel.down_after_ms / 1000 + 60 if inventory.sentinel else 0.0
    return BASE_SECONDS + cluster + sentinel


def _pause(elapsed: float) -> None:
    """Wait between two observations: short at first, when most happens, then longer."""
    time.sleep(min(LAST_POLL_SECONDS, max(FIRST_POLL_SECONDS, elapsed / 50)))


def _timed_out(
    observation: Observation, inventory: Inventory, step: Decision, refusals: list[str], seconds: float
) -> ToolkitError:
    """Build the timeout error, with the pending waits and the last state."""
    awaited = dict.fromkeys(wait.text for wait in step.waits)
    judged = diagnose_servers(observation, inventory)
    lines = [f"stack {inventory.stack} did not reach its declared shape within {seconds:.0f} s; last state: {judged.line}"]
    lines += [f"  - still waiting for {text}" for text in awaited]
    lines += [f"  - {refusal}" for refusal in refusals]
    missing = any(not node.reachable for node in observation.nodes)
    return (Unreachable if missing else CheckFailed)(joined("\n", [*lines, _ways_out(observation, inventory)]))


def _ways_out(observation: Observation, inventory: Inventory) -> Message:
    """The commands that show why a stack does not converge."""
    silent = next((node.name for node in observation.nodes if not node.reachable), None)
    log = (Remedy.LOGS(inventory.stack, silent, when=f"to see the log of {silent}"),) if silent else ()
    return advised(Remedy.STATUS(inventory.stack, when="to see what helps"), *log)
