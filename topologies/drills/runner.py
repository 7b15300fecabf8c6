"""Runs a drill on a stack, all repetitions, and judges its history."""

import platform
import random
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import redis

from topologies.drills import steady_state, user_command
from topologies.drills.alerts import ExpectedAlerts, alert_notes, with_check
from topologies.drills.definition import Drill
from topologies.drills.events import VERSION, Phase, Start
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.create import Scene, create_fault
from topologies.drills.faults.host_loss import PowerSwitch
from topologies.drills.faults.targets import Roles, choose_targets
from topologies.drills.history import HistoryFile, read_history
from topologies.drills.judge.evaluate import Criteria, judge_history
from topologies.drills.judge.objectives import objectives_of, policy_of
from topologies.drills.judge.verdict import Check
from topologies.drills.kept_files import remove_own_kept_files, undecided_folders
from topologies.drills.leftover_keys import remove_leftover_keys
from topologies.drills.load.load_plan import Load, adapt_load
from topologies.drills.load.processes import LoadProcesses, LoadRequest, start_load
from topologies.drills.repetition import RECOVERY_SECONDS, STEADY_SECONDS, RepetitionRun, wait_until_steady
from topologies.drills.report.journal import Circumstances, CommandResult, DrillSummary, Journal, write_up
from topologies.drills.user_command import UserCommand
from topologies.drills.workloads.registry import why_unsupported
from topologies.errors import InvalidInput, ToolkitError
from topologies.health.diagnosing.hosts import majority_warnings
from topologies.health.observing.drift import settings_drift
from topologies.health.observing.observation import Observation, observe_stack
from topologies.monitoring.operations import mark_operation
from topologies.operations.converge.hand_back import hand_back
from topologies.operations.converge.spread_primaries import spread_primaries
from topologies.remedies import Remedy
from topologies.servers.announcements import announced_operation
from topologies.servers.node_connections import Fleet
from topologies.spec.failover_time import failover_bound
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.progress import Report

HISTORY = "history.jsonl"
REPORT_FILES = (HISTORY, "journal.json", "junit.xml", "report.html", user_command.LOG)
ROLES_NOT_CHECKED = "Roles after another `pulumi up`: not checked."
TIDY_SECONDS = 20.0
"""Timeout for removing the keys of a drill that ended early."""
LASTS_UNTIL_HEALED = frozenset({"crash", "hang", "partition", "split", "power-loss", "quorum", "disk", "data-loss"})
"""Kinds of faults after which writes come back only with the heal, unless a replica takes over."""


@dataclass(frozen=True)
class DrillRequest:
    """The options of one drill run.

    `in_network`: clients run in the stack's network, else on this machine, through published ports. `patience_seconds`: how
    long the stack may take to become healthy before the drill is refused. `check_roles`: a `pulumi up` after the last
    repetition must keep all roles. `notes` go to the journal. `origin_url` names a PostgreSQL database behind the caches of
    the workloads. `power` switches Docker hosts off and on. `command` is the user's own load, started for each repetition.
    """

    drill: Drill
    directory: Path
    load: Load = field(default_factory=Load)
    repetitions: int = 1
    seed: int = 0
    in_network: bool = True
    patience_seconds: float = 0.0
    check_roles: bool = True
    workloads: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    origin_url: str = field(default="", repr=False)
    power: PowerSwitch | None = None
    command: UserCommand | None = None


@contextmanager
def _refuse_folder(directory: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise InvalidInput(f"{directory} cannot hold the report: {error.strerror}; choose another with --report") from None


def create_folder(directory: Path) -> None:
    """Create the folder of a report. Raises InvalidInput if that is not possible."""
    with _refuse_folder(directory):
        directory.mkdir(parents=True, exist_ok=True)


class DrillRunner:
    """One drill on one stack."""

    def __init__(self, access: Access, request: DrillRequest, report_progress: Report) -> None:
        inventory = access.inventory
        drill = request.drill.on_topology(inventory.topology)
        if needs_takeover(drill, inventory):
            drill = drill.model_copy(update={"then": "takeover"})
        self._access = access
        self._request = request = replace(request, drill=drill)
        self._drill = drill
        self._report_progress = report_progress
        self._containers = StackContainers(inventory)
        self._load = adapt_load(load_of(request, inventory), inventory)
        self._criteria = criteria_of(request, self._load, inventory)
        self._chance = random.Random(request.seed)  # noqa: S311 - choices that a seed repeats
        self._run_id = f"{request.seed:x}-{int(time.time()):x}"
        self._clock_origin: int | None = None
        self._lanes = 0
        self._problems: list[str] = []
        self._notes = [*drill.notes, *request.notes, *([] if request.check_roles else [ROLES_NOT_CHECKED])]
        self._commands: list[CommandResult] = []
        self._alert_checks: dict[int, Check | None] = {}
        self._interrupted = False

    def run(self) -> Journal:
        """Run all repetitions. The caller holds the lock of the stack.

        Raises ToolkitError before anything is broken: if drill and stack do not fit, the stack is not healthy, or the directory
        cannot be used.
        """
        self._require_fit()
        with nullcontext() if self._drill.traits.heals_itself else announced_operation(self._access):
            return self._run_repetitions()

    def _run_repetitions(self) -> Journal:
        started = _now()
        wait_until_steady(self._access, self._request.patience_seconds, self._report_progress)
        observation = steady_state.require_steady(self._access)
        if self._drill.traits.ends_servers:
            ends_all = self._drill.fault.target == "all" and not self._drill.traits.takes_turns
            if ends_all or not self._access.inventory.replicas:
                observation = steady_state.save_files(self._access, observation)
            steady_state.require_other_copies(observation, self._access.inventory, ends_all)
        self._note_drift(observation)
        kept_before = undecided_folders(self._access)
        with self._new_history() as history:
            for number in range(1, self._request.repetitions + 1):
                self._run_repetition(number, history)
                if self._problems:
                    break
        self._hand_back()
        if not self._problems:
            self._notes += remove_own_kept_files(self._access, kept_before)
        judged = judge_history(lambda: read_history(history.path), self._criteria)
        repetitions = [with_check(repetition, self._alert_checks.get(repetition.number)) for repetition in judged]
        circumstances = self._circumstances(started)
        return write_up(circumstances, repetitions, _now(), self._problems, self._notes, self._interrupted, self._commands)

    def _require_fit(self) -> None:
        inventory, workloads = self._access.inventory, self._request.workloads
        misfit = self._drill.misfit(inventory) or why_unsupported(workloads, inventory)
        if workloads and self._drill.fault.clients_inside and not self._request.in_network:
            misfit = (
                f"{self._drill.name} cuts off some instances, so workloads must run in the stack's network: "
                "leave out --clients-on host"
            )
        if misfit:
            raise InvalidInput(misfit)

    def _new_history(self) -> HistoryFile:
        directory = self._request.directory
        create_folder(directory)
        with _refuse_folder(directory):
            for name in REPORT_FILES:
                (directory / name).unlink(missing_ok=True)
            return HistoryFile(directory / HISTORY)

    def _run_repetition(self, number: int, history: HistoryFile) -> None:
        """Run one repetition. An error is recorded as a problem in the journal, and ends the drill."""
        try:
            if number > 1:
                wait_until_steady(self._access, STEADY_SECONDS, self._report_progress)
            self._break_and_heal(number, history)
        except KeyboardInterrupt:
            self._interrupted = True
            self._problems.append(f"interrupted in repetition {number}")
        except OSError as error:
            self._problems.append(f"repetition {number}: the history cannot be written: {error.strerror}")
        except (ToolkitError, redis.RedisError) as error:
            self._problems.append(f"repetition {number}: {error!s}")
        if self._problems:  # its clients may have ended before they could remove what they wrote
            found = remove_leftover_keys(self._access, TIDY_SECONDS)
            left = [name for name, answer in found.items() if isinstance(answer, ToolkitError)]
            heal = Remedy.HEAL_DRILL(self._access.inventory.stack, when="to remove them")
            self._notes += [f"Keys of the drill may be left on {', '.join(left)}; {heal!s}"] if left else []

    def _break_and_heal(self, number: int, history: HistoryFile) -> None:
        observation = steady_state.require_steady(self._access)
        access = steady_state.with_live_shards(self._access, observation)
        roles = steady_state.current_roles(observation, access.inventory)
        slots = steady_state.current_slots(observation, access.inventory)
        targets = self._add_companions(choose_targets(self._drill.fault.target, roles, self._chance), roles)
        hit_shards = sorted({node.shard for node in targets if not node.is_sentinel})
        if self._drill.fault.hits_machines:  # the clients must survive
            inventory = access.inventory.with_helpers_beside({node.docker_host for node in targets})
            access = access.model_copy(update={"inventory": inventory})
        containers = StackContainers(access.inventory)
        request, run_id = self._request, f"{self._run_id}-{number}"
        own_load = request.command
        load_request = LoadRequest(
            access=access, load=self._load, run=run_id, slots=slots, in_network=request.in_network, first_lane=self._lanes,
            cut_off_shards=hit_shards if self._drill.fault.clients_inside else (), workloads=request.workloads,
            seed=request.seed + number, origin_url=request.origin_url,
        )  # fmt: skip
        with (
            mark_operation(self._access.inventory, f"drill {self._drill.name}") as note_phase,
            start_load(load_request, containers, history, self._clock_origin) as load,
            user_command.connected(own_load, access, self._report_progress) if own_load else nullcontext() as command,
        ):
            self._lanes += len(load.shard_of_lane)
            self._start_history(load, history)
            scene = Scene(
                containers, access, request.in_network,
                lambda shard: steady_state.probe_key(shard, slots, run_id), self._report_progress, load.renew_logins,
                request.power, has_host_clients=request.command is not None,
            )  # fmt: skip
            fault = create_fault(self._drill.fault, scene, targets, is_taken_over=self._drill.then == "takeover")
            history.add(Phase(load.clock.now(), "begin", number))
            self._report_progress(f"run {number}: {self._load.summary}; target {', '.join(fault.names)}")
            warm_up = command.warm_up_left if command else 0.0
            run = RepetitionRun(
                number=number, drill=self._drill, access=access, slots=slots, run_id=run_id, fault=fault, load=load,
                history=history, steady_seconds=max(self._drill.steady_seconds, 2 * self._load.request_timeout, warm_up),
                recovery_seconds=self._recovery_seconds(), check_roles=request.check_roles and number == request.repetitions,
                report_progress=self._report_progress, note_phase=note_phase, notes=self._notes, problems=self._problems,
                alerts=ExpectedAlerts(access.inventory, self._drill.alerts),
            )  # fmt: skip
            try:
                run.run()
            finally:
                self._access = fault.current_access(self._access)
            self._alert_checks[number] = run.alerts.check(run.fault_time, run.heal_time)
            self._notes += alert_notes(self._access.inventory, run.fault_time, time.time())
            if command:
                self._report_progress(f"run {number}: waiting for your command to end")
                self._commands.append(command.result(number, run.fault_time, request.directory))
        self._spread_primaries()

    def _note_drift(self, observation: Observation) -> None:
        """Note in the report which settings differ from the spec, because the drill tests the stack as it runs."""
        with Fleet(self._access) as fleet:
            for drift in settings_drift(fleet, self._access, observation):
                self._notes.append(f"Not as declared: {drift}")
                self._report_progress(self._notes[-1])

    def _hand_back(self) -> None:
        """Switch back to the node that the URL of a plain replication points at; the drill may have demoted it."""
        published = self._access.inventory.published_primary
        if published is None or self._interrupted:
            return
        try:
            hand_back(self._access, published, self._report_progress)
        except ToolkitError as error:
            self._notes.append(f"{published} could not take the role of primary back: {error!s}")

    def _spread_primaries(self) -> None:
        """Spread the primaries again if failovers have left the majority dependent on one Docker host.

        Otherwise the next drill would only find that weakness.
        """
        inventory = self._access.inventory
        if inventory.is_on_hosts and list(majority_warnings(observe_stack(self._access), inventory)):
            try:
                spread_primaries(self._access, self._report_progress)
            except ToolkitError as error:
                self._notes.append(f"The primaries could not be spread over the hosts again: {error!s}")

    def _start_history(self, load: LoadProcesses, history: HistoryFile) -> None:
        """Write the first record, once: all repetitions share one clock origin."""
        if self._clock_origin is None:
            inventory, clock = self._access.inventory, load.clock
            self._clock_origin = clock.origin
            wall = (datetime.now(UTC) - timedelta(seconds=clock.now() / 1e9)).isoformat(timespec="milliseconds")
            description = f"monotonic clock of the Docker host, known to {clock.error / 1e6:.2f} ms"
            history.add(Start(VERSION, self._run_id, inventory.stack, inventory.topology, description, clock.origin, wall))

    def _recovery_seconds(self) -> float:
        """How long to wait for writes while the fault is in force; 0 if only the heal can bring them back."""
        bound = failover_bound(self._criteria.policy.timing, self._drill.kind)
        if bound is not None:
            return 2 * bound.with_slack + 5
        return 0.0 if self._drill.kind in LASTS_UNTIL_HEALED else RECOVERY_SECONDS

    def _add_companions(self, targets: Sequence[NodeEntry], roles: Roles) -> tuple[NodeEntry, ...]:
        """Extend the targets by the replicas that are cut off together with their primary."""
        count = self._drill.fault.companions
        companions = [
            one for node in targets if count for one in self._chance.sample(roles.in_shard("replica", node.shard), count)
        ]
        return (*targets, *companions)

    def _circumstances(self, started: str) -> Circumstances:
        inventory, drill, request = self._access.inventory, self._drill, self._request
        return Circumstances(
            drill=DrillSummary(
                name=drill.name, title=drill.title, description=drill.description, kind=drill.kind,
                plan=drill.model_dump(mode="json"),
            ),
            stack=inventory.stack,
            topology=inventory.topology,
            engine=f"{inventory.engine.name} {inventory.engine.version}",
            versions={"redis-py": redis.__version__, "python": platform.python_version(), "image": inventory.engine.image},
            spec=inventory.spec,
            objectives=self._criteria.objectives.model_dump(mode="json"),
            workload={
                "summary": self._load.summary, "seed": request.seed, "from": "network" if request.in_network else "host",
                "uses": list(request.workloads), **asdict(self._load),
            },
            started=started,
        )  # fmt: skip


def needs_takeover(drill: Drill, inventory: Inventory) -> bool:
    """Whether the drill must promote a replica: in plain replication without AOF, a killed primary waits for a takeover."""
    kills_primary = drill.traits.kills_servers and drill.fault.target == "primary"
    return kills_primary and inventory.topology == "replication" and inventory.parameters["data"]["appendonly"] == "no"


def criteria_of(request: DrillRequest, load: Load, inventory: Inventory) -> Criteria:
    """Build the criteria for judging a history. `request.drill` must already be the result of `on_topology`."""
    drill, waits = request.drill, load.waits_for(inventory.replicas)
    return Criteria(
        kind=drill.kind,
        shards=inventory.shards,
        nodes=tuple(node.name for node in inventory.data_nodes),
        observers=tuple(node.name for node in inventory.nodes),
        objectives=objectives_of(inventory, drill.own_objectives, waits),
        policy=policy_of(inventory, waits),
        roles_kept=request.check_roles,
        workloads=request.workloads,
        sides=2 if drill.fault.clients_inside else 1,
        waits=load.mode == "wait" and load.acks >= inventory.replicas > 0,
        slots_move=drill.traits.moves_slots,
    )


def load_of(request: DrillRequest, inventory: Inventory) -> Load:
    """The load that the user asked for, changed as the drill or the objective `writes: wait-all` demands."""
    wanted, load = request.drill.load, request.load
    if wanted is not None:
        timeout = wanted.timeout_seconds or load.request_timeout
        rate = load.rate if wanted.rate is None else wanted.rate
        load = replace(load, rate=rate, closed_loop=wanted.closed_loop, request_timeout=timeout)
        load = replace(load, reconnect_every=wanted.reconnect_every, patience_seconds=wanted.patience_seconds)
        if wanted.mode is not None:
            return replace(load, mode=wanted.mode, acks=inventory.replicas if wanted.acks == "all" else wanted.acks)
    if policy_of(inventory).writes != "wait-all":
        return load
    mode = "wait" if load.mode == "plain" else load.mode
    return replace(load, mode=mode, acks=inventory.replicas)


def _now() -> str:
    return datetime.now(UTC).isoformat(timespec="seconds")
