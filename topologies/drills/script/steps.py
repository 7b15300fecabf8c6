"""Writes the faults of a script into the history, in whatever order they come."""

import contextlib
from collections.abc import Callable, Iterable

from topologies.drills.events import NOTHING_HEALED
from topologies.drills.repetition import FaultLabel, RepetitionRun

SCRIPT = "script"


class Steps:
    """Creating it marks the beginning of the script.

    A script's own work can stop writes at any moment and on any shard, so the whole script counts as a fault of all shards.
    """

    def __init__(self, run: RepetitionRun) -> None:
        self.run = run
        self.injected: list[str] = []
        """A sentence for each fault."""
        self._has_open_window = False
        self._awaits_heal = True
        run.phase("fault")
        run.record(self._label(SCRIPT), "inject", "the script begins")

    def inject(self, fault: str, nodes: Iterable[str], act: Callable[[], str]) -> str:
        if not self._has_open_window:
            self.run.phase("fault")
        self._has_open_window = True
        self._awaits_heal = True
        done = self.run.step(self._label(fault, nodes), "inject", act)
        self.injected.append(done)
        return done

    def prove(self, fault: str, nodes: Iterable[str], act: Callable[[], str]) -> str:
        return self.run.step(self._label(fault, nodes), "evidence", act)

    def record_heal(self, text: str, began: int) -> None:
        """Record that all faults are healed."""
        self._has_open_window = False
        self._awaits_heal = False
        with contextlib.suppress(OSError):  # the load reports a full disk, and the heal must not seem to have failed
            self.run.record(self._label(SCRIPT), "heal", text, began=began)
            self.run.record_healed(self._label(SCRIPT), at=self.run.now())
            self.run.report_progress(f"  heal: {text}")

    def end(self, settle_seconds: float) -> None:
        """After the last heal, wait until the target is healthy."""
        if self._awaits_heal:
            self.record_heal(NOTHING_HEALED, began=self.run.now())
        if problem := self.run.settle(settle_seconds):
            self.run.record(self._label(SCRIPT), "unhealthy", problem)

    def _label(self, fault: str, nodes: Iterable[str] = ()) -> FaultLabel:
        return FaultLabel(fault, SCRIPT, tuple(nodes), self.run.target.shards)
