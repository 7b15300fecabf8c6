"""The record of one drill, on any target: the history of its repetitions, and the journal that follows from it."""

import platform
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import redis

from topologies.drills.events import VERSION, Start
from topologies.drills.history import HistoryFile, read_history
from topologies.drills.judge.evaluate import Criteria, Repetition, judge_history
from topologies.drills.load.launcher import HistoryClock
from topologies.drills.repetition import Remarks, RepetitionRun
from topologies.drills.report.files import HISTORY, new_history
from topologies.drills.report.journal import Circumstances, CommandResult, DrillSummary, Journal, write_up
from topologies.drills.target import Description, LoadStart, Target
from topologies.errors import ToolkitError
from topologies.util.progress import Report


@dataclass(frozen=True, kw_only=True)
class Setup:
    """What the journal says about the drill, its target, its objectives and its load."""

    drill: DrillSummary
    target: Description
    objectives: Mapping[str, Any]
    workload: Mapping[str, Any]


class Recording:
    """Creating it replaces the report in `directory`. Raises InvalidInput if the directory cannot be used."""

    def __init__(self, directory: Path, *, seed: int, remarks: Remarks, report_progress: Report) -> None:
        self.remarks = remarks
        self._directory = directory
        self._report_progress = report_progress
        self._started = _now()
        self._run_id = f"{seed:x}-{int(time.time()):x}"
        self._clock_origin: int | None = None
        self._lanes = 0
        self.is_interrupted = False
        new_history(directory)

    @contextmanager
    def repetition(self, number: int, target: Target) -> Iterator[RepetitionRun]:
        """Start the client processes of one repetition, and end them when the block exits."""
        with HistoryFile(self._directory / HISTORY) as history:
            start = LoadStart(f"{self._run_id}-{number}", history, origin=self._clock_origin, first_lane=self._lanes)
            with target.start_load(start) as load:
                self._lanes += len(load.shard_of_lane)
                if self._clock_origin is None:  # all repetitions share one origin
                    self._clock_origin = load.clock.origin
                    history.add(self._first_record(target.description, load.clock))
                yield RepetitionRun(
                    number=number,
                    target=target,
                    load=load,
                    history=history,
                    remarks=self.remarks,
                    report_progress=self._report_progress,
                    keys_before=target.count_keys(),
                )

    def _first_record(self, target: Description, clock: HistoryClock) -> Start:
        wall = datetime.now(UTC) - timedelta(seconds=clock.now() / 1e9)
        return Start(
            version=VERSION,
            run=self._run_id,
            stack=target.name,
            topology=target.topology,
            clock=f"monotonic clock of the clients' machine, known to {clock.error / 1e6:.2f} ms",
            origin=clock.origin,
            wall=wall.isoformat(timespec="milliseconds"),
        )

    def note_failure(self, number: int, error: BaseException) -> None:
        """Record why a repetition ended early."""
        if isinstance(error, KeyboardInterrupt):
            self.is_interrupted = True
            problem = f"interrupted in repetition {number}"
        elif isinstance(error, ToolkitError | redis.RedisError):
            problem = f"repetition {number}: {error!s}"
        else:
            problem = f"repetition {number} ended with {type(error).__name__}: {error}"
        self.remarks.problems.append(problem)

    def judge(self, criteria: Criteria) -> tuple[Repetition, ...]:
        return judge_history(lambda: read_history(self._directory / HISTORY), criteria)

    def journal(self, setup: Setup, repetitions: Sequence[Repetition], commands: Sequence[CommandResult] = ()) -> Journal:
        circumstances = Circumstances(
            drill=setup.drill,
            stack=setup.target.name,
            topology=setup.target.topology,
            engine=setup.target.engine,
            versions={"redis-py": redis.__version__, "python": platform.python_version(), **setup.target.versions},
            spec=dict(setup.target.spec),
            objectives=dict(setup.objectives),
            workload=dict(setup.workload),
            started=self._started,
        )
        return write_up(
            circumstances,
            repetitions,
            finished=_now(),
            problems=self.remarks.problems,
            notes=self.remarks.notes,
            interrupted=self.is_interrupted,
            commands=commands,
        )


def _now() -> str:
    return datetime.now(UTC).isoformat(timespec="seconds")
