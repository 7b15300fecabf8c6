"""One repetition of a drill, on any target: the load runs, each step of a fault is recorded, and all writes are read back."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Literal

from topologies.drills.events import End, KeyCount, Note, Phase, Stage
from topologies.drills.events import Fault as FaultRecord
from topologies.drills.history import HistoryFile
from topologies.drills.load.processes import LoadProcesses
from topologies.drills.target import Target
from topologies.errors import ToolkitError
from topologies.util.interruption import uninterrupted
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

POLL_SECONDS = 0.25
READ_AGAIN_SECONDS = 3.0


@dataclass(frozen=True)
class FaultLabel:
    """How a fault stands in the history. `targets` are nodes, and `shards` those whose writes it may stop."""

    name: str
    kind: str
    targets: tuple[str, ...]
    shards: tuple[int, ...]


@dataclass
class Remarks:
    """What the journal says beside the verdict. A problem means that the drill itself failed."""

    notes: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


@dataclass(kw_only=True)
class RepetitionRun:
    """A scenario calls `begin`, then its own steps, then `settle`, `read_back` and `end`.

    Each raises ToolkitError, redis.RedisError or OSError if the drill itself fails.
    """

    number: int
    target: Target
    load: LoadProcesses
    history: HistoryFile
    remarks: Remarks
    report_progress: Report
    keys_before: int | None
    """Counted before the load begins, and before a fault prepares keys of its own."""
    _operations: int = 0

    def now(self) -> int:
        return self.load.clock.now()

    def begin(self, steady_seconds: float) -> None:
        """Start the load, and let it run undisturbed."""
        self.history.add(Phase(self.now(), "begin", self.number))
        self._record_key_count("before", self.keys_before)
        self.load.begin()
        self.phase("steady")
        self.hold(steady_seconds)

    def phase(self, name: str) -> None:
        self.history.add(Phase(self.now(), name, self.number))
        self.target.show_phase(name)

    def report(self, text: str) -> None:
        self.report_progress(f"run {self.number}: {text}")

    def hold(self, seconds: float) -> None:
        """Let the load run for a while, and notice if it cannot."""
        deadline = Deadline("the load", seconds, POLL_SECONDS)
        while deadline.pause():
            self.load.check()

    def step(self, fault: FaultLabel, stage: Stage, act: Callable[[], str]) -> str:
        """Do one step of a fault, and record it with its times. Returns the sentence of `act`."""
        self.load.check()
        began = self.now()
        text = act()
        self.record(fault, stage, text, began=began)
        self.report_progress(f"  {stage}: {text}")
        return text

    def record(self, fault: FaultLabel, stage: Stage, text: str, *, began: int | None = None) -> None:
        """Record a step that ends now."""
        ended = self.now()
        self.history.add(_record(fault, stage, text, ended if began is None else began, ended))

    def record_healed(self, fault: FaultLabel, at: int) -> None:
        """Record the moment from which the time to redundancy counts."""
        self.history.add(_record(fault, "healed", "healed", at, at))

    def is_writable(self, seconds: float) -> bool:
        """Wait until every client has had a new write acknowledged."""
        return self.load.wait_writable(self.target.shards, self.now(), seconds)

    def await_recovery(self, seconds: float, after: str) -> bool:
        """Wait for writes while a fault is in force. `after` names the step that has just ended."""
        since = self.now()
        if not self.is_writable(seconds):
            return False
        self.phase("recovery")
        self.report(f"writes are back {(self.now() - since) / 1e9:.1f} s after the {after}")
        return True

    def settle(self, seconds: float) -> str | None:
        """After a heal, wait for writes and for a target that stays healthy for `seconds`. Returns what is still wrong."""
        if not self.is_writable(self.target.recovery_seconds):
            self.report(f"some clients cannot write {self.target.recovery_seconds:g} s after the heal")
        problem = self.target.wait_until_healthy(seconds)
        self.load.check()
        return problem

    def read_back(self) -> None:
        """Stop the load, ask every node for its state, and read everything back."""
        self.phase("stop")
        self._operations = self.load.stop()
        self.record_states("final")
        self.phase("audit")
        self.report(f"reading back what {self._operations:,} operations left")
        self._outwait_misrouting()
        self.load.read_back(may_have_evicted=self.target.may_have_evicted())

    def _outwait_misrouting(self) -> None:
        """While writes are missing, wait for connections that find them. Only what is missing after that counts as lost."""
        seconds = self.target.misrouting_seconds
        if not seconds or not (missing := self.load.count_missing()):
            return
        self.report(f"{plural(missing, 'write')} not found; reading again on new connections for up to {seconds:g} s")
        deadline = Deadline("the missing writes", seconds, READ_AGAIN_SECONDS)
        while missing and deadline.pause(missing):
            missing = self.load.count_missing()

    def record_states(self, moment: str) -> None:
        for state in self.target.node_states(moment, self.now()):
            self.history.add(state)

    def end(self) -> None:
        self.history.add(End(self.now(), self._operations, self.number))
        left = self.load.remove_keys()
        if left:
            self.remarks.notes.append(
                f"{plural(left, 'key')} of the drill could not be removed from {self.target.description.name}"
            )
        else:
            self._record_key_count("after", self.target.count_keys())

    def _record_key_count(self, moment: Literal["before", "after"], keys: int | None) -> None:
        if keys is not None:
            self.history.add(KeyCount(self.now(), moment, keys))

    @contextlib.contextmanager
    def always_heal(self, fault: str, heal: Callable[[], object]) -> Iterator[None]:
        """Call `heal` when the block exits, whatever happens. It must do nothing if the fault is healed already."""
        try:
            yield
        except BaseException as error:
            with uninterrupted():
                self._note_early_end(str(error) or type(error).__name__)
                self._heal(fault, heal)
            raise
        with uninterrupted():
            self._heal(fault, heal)

    def _note_early_end(self, reason: str) -> None:
        with contextlib.suppress(OSError):  # a full disk or a closed pipe must not prevent the heal
            self.history.add(Note(self.now(), f"ended early: {reason}"))
            self.report_progress(f"  healing after: {reason}")

    def _heal(self, fault: str, heal: Callable[[], object]) -> None:
        try:
            heal()
        except ToolkitError as error:
            self.remarks.problems.append(self.target.note_unhealed(fault, error))


def _record(fault: FaultLabel, stage: Stage, text: str, began: int, ended: int) -> FaultRecord:
    return FaultRecord(
        at=began,
        until=ended,
        fault=fault.name,
        kind=fault.kind,
        stage=stage,
        targets=fault.targets,
        shards=fault.shards,
        text=text,
    )
