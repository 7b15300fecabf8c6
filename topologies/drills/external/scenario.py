"""A script on an external Redis. The user makes the fault, so the drill must see for itself that something happened."""

from collections import Counter
from dataclasses import replace

from topologies.drills.external.address import Address, name_of
from topologies.drills.external.layout import Layout
from topologies.drills.external.shell_fault import ShellFault
from topologies.drills.external.survey import changes
from topologies.drills.external.target import MOST_WRITES, POLL_SECONDS, ExternalTarget
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.judge.evaluate import Criteria, Repetition
from topologies.drills.judge.verdict import Check, Verdict, worst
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
    """Creating it writes and removes one key on each primary, and raises ToolkitError if that fails."""

    target: ExternalTarget

    def __init__(self, address: Address, layout: Layout, request: ScriptRequest, *, prefix: str, timeout_seconds: float) -> None:
        load = load_for(layout, clients=request.clients, rate=request.rate)
        remarks = Remarks()
        target = ExternalTarget(address, layout, load=load, prefix=prefix, timeout_seconds=timeout_seconds, remarks=remarks)
        target.require_writable()
        super().__init__(target, load, remarks)
        self._timeout_seconds = timeout_seconds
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
        fault = ShellFault(command, heal, redact=self.target.address.redacted)
        self._faults.append(fault)
        done = self._steps.inject(COMMAND, (), fault.inject)
        if fault.has_failed:
            self._failed_commands.append(done)
            return done
        evidence = self._steps.prove(COMMAND, (), lambda: self._await_effect(done))
        return f"{done}: {evidence}"

    def wait_until_healthy(self) -> None:
        self._recover_and_heal()
        self._steps.run.settle(SETTLE_SECONDS)

    def conclude(self) -> None:
        if not self._steps.injected:
            self._steps.prove("script", (), lambda: self._await_effect("the script has ended"))
        self._recover_and_heal()

    def _recover_and_heal(self) -> None:
        run = self._steps.run
        if self._is_broken:
            if not run.await_recovery(self._timeout_seconds, after="evidence"):
                wait = f"{self._timeout_seconds:g} s"
                self.remarks.notes.append(f"Writes did not come back within {wait}, so the downtime includes that wait.")
            run.hold(HOLD_SECONDS)
        self.heal()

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
            self._steps.record_heal("; ".join(filter(None, done)) or "no command was given", began=began)

    def _remember_state(self) -> None:
        self._before = self.target.look()
        self._failures_before = self._steps.run.load.failures()

    def _await_effect(self, after: str) -> str:
        """A cloud's command may return long before its failover begins."""
        deadline = Deadline("an effect of the fault", self._timeout_seconds, POLL_SECONDS)
        while not (effects := self._effects()):
            if not deadline.pause():
                self._unseen.append(after)
                return f"nothing was seen to happen within {self._timeout_seconds:g} s"
        self._is_broken = True
        self._evidence.append("; ".join(effects))
        return self._evidence[-1]

    def _effects(self) -> list[str]:
        effects = changes(self._before, self.target.look())
        failures = self._steps.run.load.failures() - self._failures_before
        if failures:
            effects.append(f"{plural(failures.total(), 'write')} failed ({', '.join(sorted(failures))})")
        return effects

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
        lost = repetition.check("lost")
        check = judge_effect(
            evidence=self._evidence,
            failed=self._failed_commands,
            unseen=self._unseen,
            has_lost_writes=lost is not None and lost.verdict is Verdict.FALSE,
        )
        return replace(repetition, checks=(check, *repetition.checks), verdict=worst([repetition.verdict, check.verdict]))


def judge_effect(*, evidence: list[str], failed: list[str], unseen: list[str], has_lost_writes: bool) -> Check:
    """Did the fault happen? Behind a proxy, lost writes can be its only sign. Pure."""
    if failed:
        return Check("effect", Verdict.UNKNOWN, f"the drill proves nothing, because {failed[0]}")
    if has_lost_writes and not evidence:
        return Check("effect", Verdict.TRUE, "acknowledged writes were lost")
    if unseen:
        return Check("effect", Verdict.UNKNOWN, f"the drill proves nothing, because nothing was seen to happen after {unseen[0]}")
    if not evidence:
        return Check("effect", Verdict.UNKNOWN, "the drill ended before an effect was seen")
    return Check("effect", Verdict.TRUE, "; ".join(evidence))


def _not_measured(layout: Layout) -> str:
    note = "Not measured: detection, election and time to redundancy, for which a drill needs administrative commands."
    if layout.kind == "address":
        return f"{note} Two primaries at once are not measured either, because one address hides the servers behind it."
    return note
