"""The scenario of a drill file: one fault, its evidence, the recovery and the heal."""

import time
from dataclasses import dataclass, replace

from topologies.docker.state.update_stack import update_stack
from topologies.drills import steady_state
from topologies.drills.alerts import ExpectedAlerts
from topologies.drills.definition import Drill
from topologies.drills.events import Note, Stage
from topologies.drills.faults.fault import Fault
from topologies.drills.repetition import POLL_SECONDS, FaultLabel, RepetitionRun
from topologies.drills.stack_target import StackTarget
from topologies.errors import ToolkitError
from topologies.operations.switchover import switchover
from topologies.stack.stack import origin_of
from topologies.util.waiting import Deadline

ENOUGH_SECONDS = 180.0
"""How long to wait for the number of requests that a drill wants."""
AFTER_TAKEOVER_SECONDS = 1.0
WRITABLE_SECONDS = 2.0


@dataclass(kw_only=True)
class OneFault:
    run: RepetitionRun
    target: StackTarget
    drill: Drill
    fault: Fault
    alerts: ExpectedAlerts
    steady_seconds: float
    recovery_seconds: float
    """How long to wait for writes while the fault is in force."""
    hold_seconds: float
    check_roles: bool
    """Whether to run another `pulumi up` at the end, which must keep all roles."""
    fault_time: float = 0.0
    heal_time: float = 0.0
    """Unix times at which the fault and its heal began."""

    def play(self) -> None:
        """Raises ToolkitError, redis.RedisError or OSError if the drill itself fails; the fault is healed all the same."""
        with self.run.always_heal(self.fault.name, self.fault.heal):
            self.fault.prepare()
            self.run.begin(self.steady_seconds)
            if self.fault.makes_backup:
                self.run.step(self._label, "cut", self.fault.make_backup)
                self.run.hold(self.drill.steady_seconds)
            self._break()
            self._heal()
            self.run.read_back()
            if self.check_roles:
                self._run_pulumi_up()
            self.run.end()

    @property
    def _label(self) -> FaultLabel:
        shards = self.target.shards if self.drill.hits == "all" else self.fault.shards
        return FaultLabel(self.fault.name, self.drill.kind, self.fault.names, shards)

    def _break(self) -> None:
        """Inject the fault and wait until writes are back, if they can come back."""
        run = self.run
        run.phase("fault")
        self.fault_time = time.time()
        run.step(self._label, "inject", self.fault.inject)
        self.target.access = self.fault.current_access(self.target.access)
        run.step(self._label, "evidence", self.fault.evidence)
        if self.recovery_seconds:
            run.await_recovery(self.recovery_seconds, after="evidence")
        run.hold(self.hold_seconds)
        if self.drill.then == "takeover":
            self._take_over()
        self._ask_remaining_sentinels()
        run.remarks.notes += self.alerts.hold_fault(lambda: run.is_writable(WRITABLE_SECONDS), run.report_progress)

    def _heal(self) -> None:
        run = self.run
        self.heal_time = time.time()
        self._record_survival()
        self._record_unwanted_effects()
        began = run.now()
        run.step(self._label, "heal", self.fault.heal)
        run.record_healed(self._label, at=began if self.fault.redundancy_includes_healing else run.now())
        self.target.access = self.fault.current_access(self.target.access)
        problem = run.settle(self.drill.settle_seconds) or self.fault.await_self_healing()
        if problem:
            run.record(self._label, "unhealthy", problem)
        if self.drill.load and self.drill.load.requests:
            self._send_enough(self.drill.load.requests)

    def _send_enough(self, requests: int) -> None:
        """Let the load run until it has sent so many requests: on a slow machine, too, their number proves something."""
        load = self.run.load
        deadline = Deadline(f"{requests:,} requests", ENOUGH_SECONDS, POLL_SECONDS)
        while (sent := load.operations()) < requests and deadline.pause():
            load.check()
        if sent < requests:
            self.run.remarks.notes.append(f"Run {self.run.number}: only {sent:,} requests were sent, not {requests:,}")

    def _take_over(self) -> None:
        """Promote a replica by hand, as `redis-topologies switchover --accept-loss` does; then writes must be back."""
        run = self.run
        for shard in self.fault.shards:
            began = run.now()
            switched = switchover(self.target.access, shard=shard, takeover=True)
            text = f"{switched.new} was made primary of shard {shard} by hand after {switched.took_seconds:.3f} s"
            run.record(FaultLabel("takeover", self.drill.kind, (switched.new,), (shard,)), "evidence", text, began=began)
            run.report_progress(f"  takeover: {text}")
        run.await_recovery(self.target.recovery_seconds, after="takeover")
        run.hold(AFTER_TAKEOVER_SECONDS)

    def _ask_remaining_sentinels(self) -> None:
        """While sentinels are down: could the others still agree on a failover?"""
        sentinels = self.target.access.inventory.sentinels
        remaining = [node for node in sentinels if node.name not in self.fault.names]
        if self.drill.kind != "quorum" or len(remaining) == len(sentinels):
            return
        for sentence in steady_state.ask_quorum(self.target.access, remaining):
            self.run.history.add(Note(self.run.now(), sentence))
            self.run.remarks.notes.append(f"Run {self.run.number}: {sentence}")
            self.run.report_progress(f"  {sentence}")

    def _run_pulumi_up(self) -> None:
        """Roles belong to the running system, so another `pulumi up` must keep them. If it fails, the drill has not passed."""
        run = self.run
        run.phase("apply")
        run.report("another `pulumi up`")
        try:
            changes = update_stack(origin_of(self.target.access))
        except ToolkitError as error:
            run.remarks.problems.append(f"repetition {run.number}: {error!s}")
            return
        run.history.add(Note(run.now(), f"another `pulumi up`: {changes}"))
        run.remarks.notes.append(f"Another `pulumi up` after the last run: {changes}.")
        run.report_progress(f"  pulumi up: {changes}")
        run.record_states("applied")

    def _record_survival(self) -> None:
        ended = self.fault.ended_servers()
        if ended is None:
            return
        text = f"{', '.join(ended)} ended" if ended else f"{', '.join(self.fault.names)} survived"
        self._record_finding("survival", ended, text)

    def _record_unwanted_effects(self) -> None:
        effects = self.fault.unwanted_effects()
        if effects is None:
            return
        text = "; ".join(f"{node} {effect}" for node, effect in effects.items()) or self.fault.no_effects
        self._record_finding("effects", tuple(effects), text)

    def _record_finding(self, stage: Stage, nodes: tuple[str, ...], text: str) -> None:
        self.run.record(replace(self._label, targets=nodes, shards=self.fault.shards), stage, text)
        self.run.report_progress(f"  {stage}: {text}")
