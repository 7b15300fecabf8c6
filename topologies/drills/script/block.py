"""The block in which a script runs under load. It always ends with a heal and a report."""

import secrets
import traceback
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict
from pathlib import Path

from topologies.drills.judge.evaluate import Criteria, Repetition
from topologies.drills.judge.verdict import Check, Verdict
from topologies.drills.limits import Limits
from topologies.drills.load.load_plan import Load
from topologies.drills.recording import Recording, Setup
from topologies.drills.repetition import Remarks, RepetitionRun
from topologies.drills.report.files import reserved_folder, save_report
from topologies.drills.report.journal import DrillSummary, Journal
from topologies.drills.script.request import ScriptRequest
from topologies.drills.script.result import ScriptedDrill, report_of
from topologies.drills.script.steps import SCRIPT, Steps
from topologies.drills.target import Target
from topologies.errors import CheckFailed
from topologies.spec.failover_time import FaultKind
from topologies.spec.objectives import Objectives
from topologies.util.interruption import termination_as_interrupt

KIND: FaultKind = "crash"
"""The key of a script's objectives. Any kind would do, because none of its defaults applies."""
STEADY_SECONDS = 2.0
SETTLE_SECONDS = 1.0
FIRST_WRITES_SECONDS = 10.0


class Scenario(ABC):
    """The part of a scripted drill that depends on its target."""

    def __init__(self, target: Target, load: Load, remarks: Remarks) -> None:
        self.target = target
        self.load = load
        self.remarks = remarks

    @abstractmethod
    def begin(self, steps: Steps) -> None:
        """The load runs, and the script is about to begin."""

    @abstractmethod
    def conclude(self) -> None:
        """The script has ended: let a failover that is under way finish, and heal."""

    @abstractmethod
    def heal(self) -> None:
        """Undo whatever is in force, at once."""

    def after_load(self) -> None:
        """Tidy up after a drill that has run to its end."""
        return

    @abstractmethod
    def criteria(self, objectives: Objectives) -> Criteria: ...

    def complete(self, repetition: Repetition) -> Repetition:
        """Add the checks that do not follow from the history."""
        return repetition


@contextmanager
def run_script(request: ScriptRequest, scenario: Scenario) -> Iterator[ScriptedDrill]:
    """Run the body of the block under load. An exception leaves the block after the heal, and after the report is written.

    An AssertionError is a check of the user's that has failed, so the drill still runs to its end.
    """
    drill = ScriptedDrill()
    with reserved_folder(request.directory), termination_as_interrupt():
        seed = secrets.randbits(31)
        recording = Recording(request.directory, seed=seed, remarks=scenario.remarks, report_progress=request.report_progress)
        steps = None
        failed_assertion = None
        try:
            with recording.repetition(1, scenario.target) as run, run.always_heal(f"the {SCRIPT}", scenario.heal):
                _start_load(run, scenario.load, request.limits)
                steps = Steps(run)
                scenario.begin(steps)
                try:
                    yield drill
                except AssertionError as error:
                    failed_assertion = error
                scenario.conclude()
                steps.end(SETTLE_SECONDS)
                run.read_back()
                run.end()
            scenario.after_load()
        except BaseException as error:
            recording.note_failure(1, error)
            scenario.remarks.notes += scenario.target.remove_leftovers()
            with suppress(OSError):  # a closed pipe may be the very error
                request.report_progress(f"the drill ended early; its report is in {request.directory}")
            raise
        finally:
            journal = _journal(request, scenario, recording, faults=steps.injected if steps else [], assertion=failed_assertion)
            save_report(journal, request.directory)
            drill._report = report_of(journal, request.directory)
    if failed_assertion is not None:
        raise failed_assertion


def _start_load(run: RepetitionRun, load: Load, limits: Limits) -> None:
    run.report(load.summary)
    run.begin(max(STEADY_SECONDS, 2 * load.request_timeout, limits.reach_seconds))
    seconds_between_writes = load.clients / load.rate
    if not run.is_writable(FIRST_WRITES_SECONDS + seconds_between_writes):
        errors = ", ".join(run.load.failures()) or "no answer"
        raise CheckFailed(f"the drill's clients cannot write to {run.target.description.name} ({errors}), so nothing was broken")


def _assertion_check(error: AssertionError | None) -> Check | None:
    """It names the line, and not the message, in which pytest shows values such as a URL with its password."""
    if error is None:
        return None
    frame = traceback.extract_tb(error.__traceback__)[-1]
    return Check("assertion", Verdict.FALSE, f"your assertion in line {frame.lineno} of {Path(frame.filename).name} failed")


def _journal(
    request: ScriptRequest, scenario: Scenario, recording: Recording, *, faults: list[str], assertion: AssertionError | None
) -> Journal:
    criteria = scenario.criteria(request.limits.objectives(KIND))
    check = _assertion_check(assertion)
    repetitions = [scenario.complete(repetition).with_check(check) for repetition in recording.judge(criteria)]
    description = "; ".join(faults) or "The script injected no fault through this toolkit."
    setup = Setup(
        drill=DrillSummary(name=request.name, title=f"Drill {request.name}", description=description, kind=SCRIPT),
        target=scenario.target.description,
        objectives=asdict(request.limits),
        workload={"summary": scenario.load.summary, **asdict(scenario.load)},
    )
    return recording.journal(setup, repetitions)
