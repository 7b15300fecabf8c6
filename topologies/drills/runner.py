"""Runs the drill of a file on a stack, all repetitions, and judges its history."""

import random
import time
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

import redis

from topologies.drills import steady_state, user_command
from topologies.drills.alerts import ExpectedAlerts, alert_notes
from topologies.drills.definition import Drill
from topologies.drills.faults.fault import Fault, Scene
from topologies.drills.faults.power_switch import PowerSwitch
from topologies.drills.faults.table import create_fault
from topologies.drills.faults.targets import Roles, choose_targets, may_take_whole_shard
from topologies.drills.judge.evaluate import Criteria
from topologies.drills.judge.objectives import objectives_of, policy_of
from topologies.drills.judge.verdict import Check
from topologies.drills.kept_files import remove_own_kept_files, undecided_folders
from topologies.drills.load.load_plan import Load, adapt_load, with_declared_writes
from topologies.drills.one_fault import OneFault
from topologies.drills.recording import Recording, Setup
from topologies.drills.repetition import Remarks, RepetitionRun
from topologies.drills.report.journal import CommandResult, DrillSummary, Journal
from topologies.drills.stack_target import (
    Clients,
    StackTarget,
    describe_stack,
    drift_notes,
    restore_published_primary,
    restore_spread,
)
from topologies.drills.steady_state import STEADY_SECONDS, wait_until_steady
from topologies.drills.user_command import UserCommand
from topologies.drills.workloads.registry import why_unsupported
from topologies.errors import InvalidInput, ToolkitError
from topologies.servers.announcements import announced_operation
from topologies.spec.failover_time import failover_bound
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.progress import Report

ROLES_NOT_CHECKED = "Roles after another `pulumi up`: not checked."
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


class DrillRunner:
    """One drill on one stack."""

    def __init__(self, access: Access, request: DrillRequest, report_progress: Report) -> None:
        inventory = access.inventory
        drill = request.drill.on_topology(inventory.topology)
        if needs_takeover(drill, inventory):
            drill = drill.model_copy(update={"then": "takeover"})
        self._access = access
        self._request = replace(request, drill=drill)
        self._drill = drill
        self._report_progress = report_progress
        self._load = adapt_load(load_of(self._request, inventory), inventory)
        self._criteria = criteria_of(self._request, self._load, inventory)
        self._chance = random.Random(request.seed)  # noqa: S311 - choices that a seed repeats
        self._remarks = Remarks(notes=[*drill.notes, *request.notes])
        if not request.check_roles:
            self._remarks.notes.append(ROLES_NOT_CHECKED)
        self._commands: list[CommandResult] = []
        self._alert_checks: dict[int, Check | None] = {}

    def run(self) -> Journal:
        """Run all repetitions. The caller holds the lock of the stack.

        Raises ToolkitError before anything is broken: if drill and stack do not fit, the stack is not healthy, or the directory
        cannot be used.
        """
        self._require_fit()
        with nullcontext() if self._drill.traits.heals_itself else announced_operation(self._access):
            self._prepare_stack()
            return self._run_repetitions()

    def _require_fit(self) -> None:
        inventory = self._access.inventory
        workloads = self._request.workloads
        if workloads and self._drill.fault.clients_inside and not self._request.in_network:
            raise InvalidInput(
                f"{self._drill.name} cuts off some instances, so workloads must run in the stack's network: "
                "leave out --clients-on host"
            )
        if misfit := self._drill.misfit(inventory) or why_unsupported(workloads, inventory):
            raise InvalidInput(misfit)

    def _prepare_stack(self) -> None:
        wait_until_steady(self._access, self._request.patience_seconds, self._report_progress)
        observation = steady_state.require_steady(self._access)
        roles = steady_state.current_roles(observation, self._access.inventory)
        choose_targets(self._drill.fault.target, roles, random.Random())  # noqa: S311 - only to refuse a target that is missing
        if ends_all_copies(self._drill, self._access.inventory):
            steady_state.protect_data(self._access, observation)
        self._remarks.notes += drift_notes(self._access, observation, self._report_progress)

    def _run_repetitions(self) -> Journal:
        request = self._request
        remarks = self._remarks
        kept_before = undecided_folders(self._access)
        recording = Recording(request.directory, seed=request.seed, remarks=remarks, report_progress=self._report_progress)
        for number in range(1, request.repetitions + 1):
            self._run_repetition(number, recording)
            if remarks.problems:
                break
        if not recording.is_interrupted:
            remarks.notes += restore_published_primary(self._access, self._report_progress)
        if not remarks.problems:
            remarks.notes += remove_own_kept_files(self._access, kept_before)
        judged = recording.judge(self._criteria)
        repetitions = [repetition.with_check(self._alert_checks.get(repetition.number)) for repetition in judged]
        windows = {repetition.number: repetition.hit for repetition in judged}
        commands = [user_command.unless_ended_early(result, windows.get(result.repetition, ())) for result in self._commands]
        return recording.journal(self._setup(), repetitions, commands)

    def _run_repetition(self, number: int, recording: Recording) -> None:
        """Run one repetition. An error is recorded as a problem in the journal, and ends the drill."""
        target = None
        try:
            if number > 1:
                wait_until_steady(self._access, STEADY_SECONDS, self._report_progress)
            target = self._new_target(number)
            nodes = self._aim(target)
            with recording.repetition(number, target) as run:
                self._break_and_heal(run, target, nodes)
            self._remarks.notes += restore_spread(self._access, self._report_progress)
        except (KeyboardInterrupt, OSError, ToolkitError, redis.RedisError) as error:
            recording.note_failure(number, error)
        if self._remarks.problems and target is not None:  # its clients may have ended before they could remove their keys
            self._remarks.notes += target.remove_leftovers()

    def _new_target(self, number: int) -> StackTarget:
        request = self._request
        clients = Clients(
            load=self._load,
            in_network=request.in_network,
            workloads=request.workloads,
            seed=request.seed + number,
            origin_url=request.origin_url,
        )
        return StackTarget(self._access, drill=self._drill.name, clients=clients, report_progress=self._report_progress)

    def _aim(self, target: StackTarget) -> list[NodeEntry]:
        """Choose the nodes that the fault hits, and place the clients to suit them."""
        plan = self._drill.fault
        nodes = list(choose_targets(plan.target, target.roles, self._chance))
        nodes += self._companions(nodes, target.roles)
        if plan.hits_machines:
            target.keep_clients_off({node.docker_host for node in nodes})
        if plan.clients_inside:
            target.add_cut_off_clients(sorted({node.shard for node in nodes if not node.is_sentinel}))
        return nodes

    def _companions(self, nodes: Sequence[NodeEntry], roles: Roles) -> list[NodeEntry]:
        """The replicas that are cut off together with their primary."""
        companions = []
        for node in nodes:
            companions += self._chance.sample(roles.in_shard("replica", node.shard), self._drill.fault.companions)
        return companions

    def _break_and_heal(self, run: RepetitionRun, target: StackTarget, nodes: Sequence[NodeEntry]) -> None:
        request = self._request
        own_load = user_command.connected(request.command, target.access, self._report_progress) if request.command else None
        with own_load or nullcontext() as command:
            fault = self._create_fault(run, target, nodes)
            run.report(f"{self._load.summary}; target {', '.join(fault.names)}")
            warm_up_seconds = command.warm_up_left if command else 0.0
            reach_seconds = self._drill.limits.reach_seconds if self._drill.limits else 0.0
            scenario = OneFault(
                run=run,
                target=target,
                drill=self._drill,
                fault=fault,
                alerts=ExpectedAlerts(target.access.inventory, self._drill.alerts),
                steady_seconds=max(self._drill.steady_seconds, 2 * self._load.request_timeout, warm_up_seconds, reach_seconds),
                recovery_seconds=self._recovery_seconds(target),
                hold_seconds=self._drill.hold_seconds_under(policy_of(self._access.inventory)),
                check_roles=request.check_roles and run.number == request.repetitions,
            )
            try:
                scenario.play()
            finally:
                self._access = fault.current_access(self._access)
                target.access = fault.current_access(target.access)
            self._alert_checks[run.number] = scenario.alerts.check(scenario.fault_time, scenario.heal_time)
            self._remarks.notes += alert_notes(self._access.inventory, scenario.fault_time, time.time())
            if command:
                run.report("waiting for your command to end")
                self._commands.append(command.result(run.number, scenario.fault_time, request.directory))

    def _create_fault(self, run: RepetitionRun, target: StackTarget, nodes: Sequence[NodeEntry]) -> Fault:
        scene = Scene(
            access=target.access,
            clients_in_network=self._request.in_network,
            probe_key=target.probe_key,
            report_progress=self._report_progress,
            renew_logins=run.load.renew_logins,
            power=self._request.power,
            has_host_clients=self._request.command is not None,
            is_taken_over=self._drill.then == "takeover",
        )
        return create_fault(self._drill.fault, scene, nodes)

    def _recovery_seconds(self, target: StackTarget) -> float:
        """How long to wait for writes while the fault is in force; 0 if only the heal can bring them back."""
        bound = failover_bound(policy_of(self._access.inventory).timing, self._drill.kind)
        if bound is not None:
            return 2 * bound.with_slack + 5
        return 0.0 if self._drill.kind in LASTS_UNTIL_HEALED else target.recovery_seconds

    def _setup(self) -> Setup:
        drill = self._drill
        request = self._request
        return Setup(
            drill=DrillSummary(
                name=drill.name,
                title=drill.title,
                description=drill.description,
                kind=drill.kind,
                plan=drill.model_dump(mode="json"),
            ),
            target=describe_stack(self._access.inventory),
            objectives=self._criteria.objectives.model_dump(mode="json"),
            workload={
                "summary": self._load.summary,
                "seed": request.seed,
                "from": "network" if request.in_network else "host",
                "uses": list(request.workloads),
                **asdict(self._load),
            },
        )


def ends_all_copies(drill: Drill, inventory: Inventory) -> bool:
    """Whether the fault can end every server of a shard at once, so that only their files keep its data."""
    if not drill.traits.ends_servers:
        return False
    if inventory.replicas == 0:
        return True
    return may_take_whole_shard(drill.fault.target) and not drill.traits.takes_turns


def needs_takeover(drill: Drill, inventory: Inventory) -> bool:
    """Whether the drill must promote a replica: in plain replication without AOF, a killed primary waits for a takeover."""
    kills_primary = drill.traits.kills_servers and drill.fault.target.startswith(("primary", "primaries"))
    return kills_primary and inventory.topology == "replication" and inventory.parameters["data"]["appendonly"] == "no"


def criteria_of(request: DrillRequest, load: Load, inventory: Inventory) -> Criteria:
    """Build the criteria for judging a history. `request.drill` must already be the result of `on_topology`."""
    drill = request.drill
    waits = load.waits_for(inventory.replicas)
    objectives = drill.limits.objectives(drill.kind) if drill.limits else objectives_of(inventory, drill.own_objectives, waits)
    return Criteria(
        kind=drill.kind,
        shards=inventory.shards,
        nodes=tuple(node.name for node in inventory.data_nodes),
        observers=tuple(node.name for node in inventory.nodes),
        objectives=objectives,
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
    return with_declared_writes(load, inventory)
