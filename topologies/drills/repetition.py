"""One repetition of a drill: load, fault, evidence, recovery, heal, steady state again, final read."""

import contextlib
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from topologies.docker.state.update_stack import update_stack
from topologies.drills import steady_state
from topologies.drills.alerts import ExpectedAlerts
from topologies.drills.definition import Drill
from topologies.drills.events import End, Note, Phase, Stage
from topologies.drills.events import Fault as FaultRecord
from topologies.drills.faults.fault import Fault
from topologies.drills.history import HistoryFile
from topologies.drills.load.load_plan import SlotRanges
from topologies.drills.load.processes import LoadProcesses
from topologies.drills.lock import mark_unhealed
from topologies.errors import ToolkitError
from topologies.health.observing.data_work import DataWork
from topologies.operations.switchover import switchover
from topologies.remedies import Remedy, advised
from topologies.stack.inventory import Access
from topologies.stack.stack import origin_of
from topologies.util.interruption import uninterrupted
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

RECOVERY_SECONDS = 60.0
"""How long to wait for writes after a heal."""
STEADY_SECONDS = 90.0
ENOUGH_SECONDS = 180.0
"""How long to wait for the number of requests that a drill wants."""
AFTER_TAKEOVER_SECONDS = 1.0
WRITABLE_SECONDS = 2.0
POLL_SECONDS = 0.25
PAUSE_PER_PROCESSOR_SECOND = 4
"""A look at a hundred nodes takes seconds of processor time from the clients, so a longer pause follows it."""


@dataclass
class RepetitionRun:
    """`recovery_seconds`: how long to wait for writes while the fault is in force. `notes` and `problems` are for the journal."""

    number: int
    drill: Drill
    access: Access
    slots: Mapping[int, SlotRanges]
    run_id: str
    fault: Fault
    load: LoadProcesses
    history: HistoryFile
    steady_seconds: float
    recovery_seconds: float
    check_roles: bool
    """Whether to run another `pulumi up` at the end, which must keep all roles."""
    report_progress: Report
    note_phase: Callable[[str], None]
    """Shows the phase on the live page."""
    alerts: ExpectedAlerts
    notes: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    fault_time: float = 0.0
    heal_time: float = 0.0
    """Unix times at which the fault and its heal began."""

    def run(self) -> None:
        """Raises ToolkitError, redis.RedisError or OSError if the drill itself fails; the fault is healed all the same."""
        with self._always_heal():
            self.fault.prepare()
            self.load.begin()
            self._phase("steady")
            self._hold(self.steady_seconds)
            if self.fault.makes_backup:
                self._step("cut", self.fault.make_backup)
                self._hold(self.drill.steady_seconds)
            self._break()
            self._heal()
            self._finish()

    def _break(self) -> None:
        """Inject the fault and wait until writes are back, if they can come back."""
        self._phase("fault")
        self.fault_time = time.time()
        self._step("inject", self.fault.inject)
        self.access = self.fault.current_access(self.access)
        proven = self._step("evidence", self.fault.evidence)
        if self.recovery_seconds and self.load.wait_writable(self.access.inventory.shards, proven, self.recovery_seconds):
            self._phase("recovery")
            self._report(f"writes are back {(self.load.clock.now() - proven) / 1e9:.1f} s after the evidence")
        self._hold(self.drill.hold_seconds)
        if self.drill.then == "takeover":
            self._take_over()
        self._ask_remaining_sentinels()
        self.notes += self.alerts.hold_fault(self._is_writable, self.report_progress)

    def _is_writable(self) -> bool:
        return self.load.wait_writable(self.access.inventory.shards, self.load.clock.now(), WRITABLE_SECONDS)

    def _heal(self) -> None:
        self.heal_time = time.time()
        self._record_survival()
        self._record_unwanted_effects()
        began = self.load.clock.now()
        ended = self._step("heal", self.fault.heal)
        self.access = self.fault.current_access(self.access)
        healed = began if self.fault.redundancy_includes_healing else ended
        self._record_fault("healed", healed, healed, "healed")
        if not self.load.wait_writable(self.access.inventory.shards, self.load.clock.now(), RECOVERY_SECONDS):
            self._report(f"some clients cannot write {RECOVERY_SECONDS:g} s after the heal")
        problem = wait_until_steady(self.access, STEADY_SECONDS, self.report_progress, self.drill.settle_seconds)
        unhealed = f"the stack was not healthy {STEADY_SECONDS:g} s after the heal: {problem}" if problem else None
        unhealed = unhealed or self.fault.await_self_healing()
        self.load.check()
        if unhealed:
            now = self.load.clock.now()
            self._record_fault("unhealthy", now, now, unhealed)
        if self.drill.load and self.drill.load.requests:
            self._send_enough(self.drill.load.requests)

    def _send_enough(self, requests: int) -> None:
        """Let the load run until it has sent so many requests: on a slow machine, too, their number proves something."""
        deadline = Deadline(f"{requests:,} requests", ENOUGH_SECONDS, POLL_SECONDS)
        while (sent := self.load.operations()) < requests and deadline.pause():
            self.load.check()
        if sent < requests:
            self.notes.append(f"Run {self.number}: only {sent:,} requests were sent, not {requests:,}")

    def _finish(self) -> None:
        """Stop the load, ask every node for its state, and read everything back."""
        self._phase("stop")
        operations = self.load.stop()
        self._record_states("final")
        self._phase("audit")
        self._report(f"reading back what {operations:,} operations left")
        self.load.read_back()
        if self.check_roles:
            self._run_pulumi_up()
        self.history.add(End(self.load.clock.now(), operations, self.number))
        left = self.load.remove_keys()
        if left:
            self.notes.append(f"{plural(left, 'key')} of the drill could not be removed from {self.access.inventory.stack}")

    def _take_over(self) -> None:
        """Promote a replica by hand, as `redis-topologies switchover --accept-loss` does; then writes must be back."""
        for shard in self.fault.shards:
            began = self.load.clock.now()
            switched = switchover(self.access, shard=shard, takeover=True)
            text = f"{switched.new} was made primary of shard {shard} by hand after {switched.took_seconds:.3f} s"
            record = FaultRecord(
                began, self.load.clock.now(), "takeover", self.drill.kind, "evidence", (switched.new,), (shard,), text
            )
            self.history.add(record)
            self.report_progress(f"  takeover: {text}")
        ended = self.load.clock.now()
        if self.load.wait_writable(self.fault.shards, ended, RECOVERY_SECONDS):
            self._phase("recovery")
            self._report(f"writes are back {(self.load.clock.now() - ended) / 1e9:.1f} s after the takeover")
        self._hold(AFTER_TAKEOVER_SECONDS)

    def _ask_remaining_sentinels(self) -> None:
        """While sentinels are down: could the others still agree on a failover?"""
        sentinels = self.access.inventory.sentinels
        remaining = [node for node in sentinels if node.name not in self.fault.names]
        if self.drill.kind != "quorum" or len(remaining) == len(sentinels):
            return
        for sentence in steady_state.ask_quorum(self.access, remaining):
            self.history.add(Note(self.load.clock.now(), sentence))
            self.notes.append(f"Run {self.number}: {sentence}")
            self.report_progress(f"  {sentence}")

    def _run_pulumi_up(self) -> None:
        """Roles belong to the running system, so another `pulumi up` must keep them. If it fails, that is a problem, not a
        pass."""
        self._phase("apply")
        self._report("another `pulumi up`")
        try:
            changes = update_stack(origin_of(self.access))
        except ToolkitError as error:
            self.problems.append(f"repetition {self.number}: {error!s}")
            return
        self.history.add(Note(self.load.clock.now(), f"another `pulumi up`: {changes}"))
        self.notes.append(f"Another `pulumi up` after the last run: {changes}.")
        self.report_progress(f"  pulumi up: {changes}")
        self._record_states("applied")

    def _record_states(self, moment: str) -> None:
        for state in steady_state.node_states(self.access, moment, self.load.clock.now(), self.slots, self.run_id):
            self.history.add(state)

    def _phase(self, name: str) -> None:
        self.history.add(Phase(self.load.clock.now(), name, self.number))
        self.note_phase(name)

    def _report(self, text: str) -> None:
        self.report_progress(f"run {self.number}: {text}")

    def _step(self, stage: Stage, act: Callable[[], str]) -> int:
        """One step of the fault, recorded with its time; returns when it ended."""
        self.load.check()
        began = self.load.clock.now()
        text = act()
        ended = self.load.clock.now()
        self._record_fault(stage, began, ended, text)
        self.report_progress(f"  {stage}: {text}")
        return ended

    def _record_survival(self) -> None:
        ended = self.fault.ended_servers()
        if ended is None:
            return
        now = self.load.clock.now()
        text = f"{', '.join(ended)} ended" if ended else f"{', '.join(self.fault.names)} survived"
        shards = tuple(self.fault.shards)
        self.history.add(FaultRecord(now, now, self.fault.name, self.drill.kind, "survival", ended, shards, text))
        self.report_progress(f"  survival: {text}")

    def _record_unwanted_effects(self) -> None:
        effects = self.fault.unwanted_effects()
        if effects is None:
            return
        now = self.load.clock.now()
        text = "; ".join(f"{node} {effect}" for node, effect in effects.items()) or self.fault.no_effects
        shards = tuple(self.fault.shards)
        self.history.add(FaultRecord(now, now, self.fault.name, self.drill.kind, "effects", tuple(effects), shards, text))
        self.report_progress(f"  effects: {text}")

    def _record_fault(self, stage: Stage, began: int, ended: int, text: str) -> None:
        shards = self.access.inventory.shards if self.drill.hits == "all" else self.fault.shards
        self.history.add(
            FaultRecord(began, ended, self.fault.name, self.drill.kind, stage, self.fault.names, tuple(shards), text)
        )

    def _hold(self, seconds: float) -> None:
        """Let the load run for a while, and notice if it cannot."""
        deadline = Deadline("the load", seconds, POLL_SECONDS)
        while deadline.pause():
            self.load.check()

    @contextlib.contextmanager
    def _always_heal(self) -> Iterator[None]:
        """Heal whatever happens. After a normal end, healing a second time does nothing."""
        try:
            yield
        except BaseException as error:
            self._heal_at_last(str(error) or type(error).__name__)
            raise
        self._heal_at_last(None)

    def _heal_at_last(self, reason: str | None) -> None:
        with uninterrupted():
            if reason:
                with contextlib.suppress(OSError):
                    self.history.add(Note(self.load.clock.now(), f"ended early: {reason}"))
                    self.report_progress(f"  healing after: {reason}")
            try:
                self.fault.heal()
            except ToolkitError as error:
                mark_unhealed(self.fault.containers, self.fault.name)
                heal = Remedy.HEAL_DRILL(self.access.inventory.stack)
                self.problems.append(advised(f"{self.fault.name} could not be healed: ", error, heal).text)


def wait_until_steady(access: Access, seconds: float, report_progress: Report, settle_seconds: float = 0.0) -> str | None:
    """Wait until the stack is healthy; returns what is still wrong after `seconds`, else None.

    It has to be healthy `settle_seconds` later, too: a failover may begin just after the fault that caused it has ended.
    """
    deadline = Deadline("a healthy stack", seconds, POLL_SECONDS)
    work = DataWork(report_progress)
    while True:
        used_before = time.process_time()
        problem = steady_state.find_problem(access)
        if problem is None and settle_seconds:
            time.sleep(settle_seconds)  # without a look meanwhile, which would take processor time from the clients
            problem = steady_state.find_problem(access)
        if problem is None or not steady_state.is_worth_waiting(access, deadline, work, problem):
            break
        time.sleep(max(0.0, PAUSE_PER_PROCESSOR_SECOND * (time.process_time() - used_before) - POLL_SECONDS))
    if problem and seconds:
        report_progress(f"  not healthy after {seconds:g} s: {problem}")
    return problem
