"""What a program gets back from a drill. Import these names from `topologies`."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Literal

from topologies.drills.events import Fault, Phase, Start
from topologies.drills.history import read_history
from topologies.errors import ExitCode, UsageError
lazy from topologies.drills.report.journal import Journal


@dataclass(frozen=True)
class DrillReport:
    """What a drill found."""

    result: Literal["met", "missed", "unknown", "broken", "interrupted"]
    """Only `met` is a pass. `unknown`: the drill could not tell; `broken`: the drill itself failed."""
    summary: str
    exit_code: ExitCode
    figures: Mapping[str, tuple[float, ...]]
    """The values of all repetitions, by the names that `drill run` prints. A figure that was not measured is missing."""
    directory: Path
    """The folder with `report.html` and the other files of the report."""
    notes: tuple[str, ...] = ()
    """What else the report says, such as what was not measured."""

    def fault_windows(self) -> list[tuple[float, float]]:
        """The Unix times at which each fault began and was healed, to compare with your own measurements."""
        origin, began, windows = 0.0, 0.0, []
        for event in read_history(self.directory / "history.jsonl"):
            if isinstance(event, Start):
                origin = datetime.fromisoformat(event.wall).timestamp()
            elif isinstance(event, Phase) and event.name == "fault":
                began = origin + event.at / 1e9
            elif isinstance(event, Fault) and event.stage == "heal":
                windows.append((began, origin + event.until / 1e9))
        return windows


def report_of(journal: Journal, directory: Path) -> DrillReport:
    return DrillReport(
        result=journal.result,
        summary=journal.summary,
        exit_code=journal.exit_code,
        figures={figure.name: figure.values for figure in journal.figures},
        directory=directory,
        notes=journal.notes,
    )


class ScriptedDrill:
    """The value of the block `under_load`."""

    def __init__(self) -> None:
        self._report: DrillReport | None = None

    @property
    def report(self) -> DrillReport:
        """What the drill found. It exists when the block has ended, also after an exception."""
        if self._report is None:
            raise UsageError("the drill has no report yet; read it after the `with` block")
        return self._report
