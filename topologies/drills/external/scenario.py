"""A script on an external Redis. The user makes the fault, so the drill must see for itself that something happened."""

from collections import Counter
from dataclasses import dataclass

from topologies.drills.events import NOTHING_HEALED
from topologies.drills.external.address import Address, name_of
from topologies.drills.external.layout import Layout
from topologies.drills.external.shell_fault import ShellFault
from topologies.drills.external.survey import changes, has_new_primary
from topologies.drills.external.target import MOST_WRITES, POLL_SECONDS, ExternalTarget
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.judge.evaluate import Criteria, Repetition
from topologies.drills.judge.verdict import Check, Figure, Verdict
from topologies.drills.load.load_plan import Load
from topologies.drills.repetition import Remarks
from topologies.drills.script.block import KIND, SETTLE_SECONDS, Scenario
from topologies.drills.script.request import ScriptRequest
from topologies.drills.script.steps import Steps
from topologies.spec.objectives import Objectives
from topologies.util.interruption import uninterrupted
from topologies.util.plural import plural
from topologies.util.waiting import Deadline

COMMAND = "command"
HOLD_SECONDS = 1.0


@dataclass(frozen=True)
class Waits:
    """`timeout_seconds` limits each wait. A fault is watched for `watch_seconds`, or else until a primary changes."""

    timeout_seconds: float
    watch_seconds: float | None = None


def load_for(layout: Layout, *, clients: int, rate: float) -> Load:
    """In a closed loop, a distant server slows the clients down instead of making them late."""
    return Load(clients=max(clients, len(layout.primaries)), rate=rate, closed_loop=True, read_every=0)


def announcement(address: Address, layout: Layout, load: Load, prefix: str) -> list[str]:
    """What the drill will do to the servers."""
    primaries = ", ".join(map(name_of, layout.primaries.values()))
    found = {
        "address": "one server or proxy",
        "sentinel": f"a sentinel, whose primary {layout.service} is {primaries}",
        "cluster": f"a cluster with the primaries {primaries}",
    }
    return [
        f"{address} is {found[layout.kind]}.",
        f"{plural(load.clients, 'client')} will send up to {load.rate:,g} small writes per second, and at most {MOST_WRITES:,}.",
        f"They write only keys that begin with {prefix}:, and remove them. The drill sends no administrative command.",
    ]


class ExternalScenario(Scenario):
    """Creating it writes and removes a few keys, and raises ToolkitError if that fails."""

    target: ExternalTarget

    def __init__(self, address: Address, layout: Layout, request: ScriptRequest, *, prefix: str, waits: Waits) -> None:
        load = load_for(layout, clients=request.clients, rate=request.rate)
        remarks = Remarks()
        target = ExternalTarget(address, layout, load=load, prefix=prefix, timeout_seconds=waits.timeout_seconds, remarks=remarks)
        target.require_writable()
        super().__init__(target, load, remarks)
        self._waits = waits
        self._watched_seconds = 0.0
        self._recovery = Deadline("writes to come back", waits.timeout_seconds)
        """It begins when writes begin to fail."""
        self._faults: list[ShellFault] = []
        """Those that are not healed yet."""
        self._before = target.first_survey
        self._failures_before = Counter[str]()
        self._evidence: list[str] = []
        self._failed_commands: list[str] = []
        self._unseen: list[str] = []
        """The commands after which nothing was seen to happen."""
        self._is_broken = False
        """Whether a fault was seen, and not healed since."""
        self._steps: Steps
        remarks.notes.append(_not_measured(layout))

    def begin(self, steps: Steps) -> None:
        self._steps = steps
        self._remember_state()

    def inject(self, command: str, heal: str | None) -> str:
        self._remember_state()
        fault = ShellFault(command, heal, passwords=self.target.address.passwords)
        self._faults.append(fault)
        done = self._steps.inject(COMMAND, (), fault.inject)
        if fault.has_failed:
            self._failed_commands.append(done)
            return done
        evidence = self._steps.prove(COMMAND, (), lambda: self._watch(done))
        return f"{done}: {evidence}"

    def wait_until_healthy(self) -> None:
        self._recover_and_heal()
        self._steps.run.settle(SETTLE_SECONDS)

    def conclude(self) -> None:
        if not self._steps.injected:
            self._steps.prove("script", (), lambda: self._watch("the script has ended"))
        self._recover_and_heal()

    def _recover_and_heal(self) -> None:
        run = self._steps.run
        if self._is_broken:
            if not run.await_recovery(max(self._recovery.left, self._seconds_for_a_write), after="evidence"):
                wait = f"{self._waits.timeout_seconds:g} s"
                self.remarks.notes.append(f"Writes did not come back within {wait}, so the downtime includes that wait.")
            run.hold(HOLD_SECONDS)
        self.heal()

    @property
    def _seconds_for_a_write(self) -> float:
        """Within this time every client gets an answer to a new write."""
        return 2 * self.load.request_timeout + self.load.clients / self.load.rate

    def after_load(self) -> None:
        self.remarks.notes += self.target.remove_leftovers()

    def heal(self) -> None:
        """A heal that fails is a problem of the drill, and the other heals still run."""
        self._is_broken = False
        if not self._faults:
            return
        with uninterrupted():
            began = self._steps.run.now()
            done = []
            while self._faults:
                try:
                    done.append(self._faults.pop().heal())
                except FaultFailed as error:
                    done.append(str(error))
                    self.remarks.problems.append(f"the heal failed, so the fault may still be in force: {error!s}")
            self._steps.record_heal("; ".join(filter(None, done)) or NOTHING_HEALED, began=began)

    def _remember_state(self) -> None:
        self._before = self.target.look()
        self._failures_before = self._steps.run.load.failures()

    def _watch(self, after: str) -> str:
        """A cloud's command may return long before its failover begins, and a failed write before that proves nothing."""
        watch_seconds = self._waits.watch_seconds
        seconds = self._waits.timeout_seconds if watch_seconds is None else watch_seconds
        until = ", or until a primary changes" if watch_seconds is None else ""
        self._steps.run.report_progress(f"  watching for {seconds:g} s{until}")
        deadline = Deadline("a new primary", seconds, POLL_SECONDS)
        self._recovery.restart()
        effects: dict[str, None] = {}
        failures = Counter[str]()
        while True:
            found = self.target.look()
            effects.update(dict.fromkeys(changes(self._before, found)))
            earlier_failures = failures
            failures = self._steps.run.load.failures() - self._failures_before
            if failures == earlier_failures:
                self._recovery.restart()
            if watch_seconds is None and has_new_primary(self._before, found):
                break
            if not deadline.pause():
                break
        self._watched_seconds = seconds
        if failures:
            effects[f"{plural(failures.total(), 'write')} failed ({', '.join(sorted(failures))})"] = None
        if not effects:
            self._unseen.append(after)
            return f"no write failed and no server changed within {seconds:g} s"
        self._is_broken = True
        self._evidence.append("; ".join(effects))
        return self._evidence[-1]

    def criteria(self, objectives: Objectives) -> Criteria:
        return Criteria(
            kind=KIND,
            shards=self.target.shards,
            nodes=(),
            observers=(),
            objectives=objectives,
            policy=None,
            writes_name_nodes=self.target.layout.kind != "address",
        )

    def complete(self, repetition: Repetition) -> Repetition:
        verdict, summary = judge_effect(
            evidence=self._evidence,
            failed=self._failed_commands,
            unseen=self._unseen,
            damage=_damage(repetition, self.load.request_timeout),
        )
        figures: dict[str, Figure] = {
            "has_primary_changed": self.target.has_primary_changed,
            "watched_seconds": self._watched_seconds,
        }
        return repetition.with_check(self._check_eviction(repetition)).with_check(Check("effect", verdict, summary, figures))

    def _check_eviction(self, repetition: Repetition) -> Check | None:
        """Says why missing writes were not counted as lost."""
        lost = repetition.check("lost")
        if self.target.eviction_risk is None or lost is None or not lost.figures["unread"]:
            return None
        return Check("eviction", Verdict.UNKNOWN, f"missing writes may be lost or evicted, because {self.target.eviction_risk}")


def _damage(repetition: Repetition, request_timeout: float) -> str | None:
    """An effect that only the history shows. Stalls count once they add up to as much as a failed write."""
    lost = repetition.check("lost")
    if lost is not None and lost.verdict is Verdict.FALSE:
        return "acknowledged writes were lost"
    if any(window.unavailable >= request_timeout for window in repetition.hit):
        return "writes stalled"
    return None


def judge_effect(*, evidence: list[str], failed: list[str], unseen: list[str], damage: str | None) -> tuple[Verdict, str]:
    """Did the fault happen? Behind a proxy, `damage` can be its only sign. Pure."""
    if failed:
        return Verdict.UNKNOWN, f"the drill proves nothing, because {failed[0]}"
    if damage and not evidence:
        return Verdict.TRUE, damage
    if unseen:
        return Verdict.UNKNOWN, f"the drill proves nothing, because nothing was seen to happen after {unseen[0]}"
    if not evidence:
        return Verdict.UNKNOWN, "the drill ended before an effect was seen"
    return Verdict.TRUE, "; ".join(evidence)


def _not_measured(layout: Layout) -> str:
    note = "Not measured: detection, election and time to redundancy, for which a drill needs administrative commands."
    if layout.kind == "address":
        return f"{note} Two primaries at once are not measured either, because one address hides the servers behind it."
    return note
