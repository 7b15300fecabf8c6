"""Runs one drill, or every drill that fits a stack, and writes the reports. One lock covers all of it."""

import contextlib
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from topologies.drills.lock import drill_lock
from topologies.drills.report.files import reserved_folder, save_report
from topologies.drills.report.journal import Journal
from topologies.drills.runner import DrillRequest, DrillRunner
from topologies.drills.steady_state import STEADY_SECONDS
from topologies.drills.twin import twin_of
from topologies.errors import ExitCode, InvalidInput, ToolkitError, UsageError
from topologies.stack.inventory import Access
from topologies.stack.stack import DeployedAccess
from topologies.util.progress import Report

MAX_ATTEMPTS = 4
"""How often a drill is run whose result is void because the machine stalled."""
REPEAT_SECONDS = 180.0
"""No further run begins later than that: a machine that stalled for so long will not be quiet soon."""
EARLIER_RUN = "An earlier run was void because the machine stalled, and may have changed the stack"
"""Begins the note that a report has for each such run. A restarted node, for example, has lost the settings made by hand."""
STEADY_SECONDS_AFTER_REFUSAL = 10.0
"""How long a drill waits for a healthy stack if the one before it has already waited in vain."""
SEVERITY = (ExitCode.OK, ExitCode.UNKNOWN, ExitCode.BROKEN, ExitCode.INTERRUPTED, ExitCode.MISSED)
"""From the best to the worst. All other codes are refusals (invalid, busy, not reachable) and lie between UNKNOWN and BROKEN."""


@dataclass(frozen=True)
class DrillResult:
    """What became of one drill: its journal, or the error that kept it from running."""

    request: DrillRequest
    journal: Journal | None = None
    refusal: ToolkitError | None = None

    @property
    def exit_code(self) -> ExitCode:
        if self.journal is not None:
            return self.journal.exit_code
        return self.refusal.exit_code if self.refusal is not None else ExitCode.INTERRUPTED

    @property
    def is_interrupted(self) -> bool:
        return self.journal.interrupted if self.journal is not None else self.refusal is None


def run_drill(access: Access, request: DrillRequest, report_progress: Report) -> Journal:
    """Run a drill and write its report. Raises ToolkitError if it is refused, before anything is broken."""
    with drill_lock(access, request.drill.name):
        return run_unlocked(access, request, report_progress)


def run_all(
    access: Access, requests: Sequence[DrillRequest], report_progress: Report, finished: Callable[[DrillResult], None]
) -> ExitCode:
    """Run drills one after the other and report each to `finished`; returns the worst exit code.

    Only an interruption ends this early: a drill that is refused or breaks does not keep the others from running. Raises Busy
    if another drill runs on the stack.
    """
    results: list[DrillResult] = []
    with drill_lock(access, "run-all"):
        for request in requests:
            was_refused = bool(results) and results[-1].refusal is not None
            patience = STEADY_SECONDS_AFTER_REFUSAL if was_refused else STEADY_SECONDS
            results.append(_result_of(access, replace(request, patience_seconds=patience), report_progress))
            finished(results[-1])
            if results[-1].is_interrupted:
                break
    return worst_exit_code(result.exit_code for result in results)


def worst_exit_code(codes: Iterable[ExitCode]) -> ExitCode:
    """The one exit code for several drills, by SEVERITY; UNKNOWN if none was run."""
    ranks = {code: float(rank) for rank, code in enumerate(SEVERITY)}
    refusal = ranks[ExitCode.UNKNOWN] + 0.5
    return max(codes, key=lambda code: ranks.get(code, refusal), default=ExitCode.UNKNOWN)


def _result_of(access: Access, request: DrillRequest, report_progress: Report) -> DrillResult:
    try:
        return DrillResult(request, journal=run_unlocked(_current(access), request, report_progress))
    except ToolkitError as error:
        return DrillResult(request, refusal=error)
    except KeyboardInterrupt:
        return DrillResult(request)


def run_unlocked(access: Access, request: DrillRequest, report_progress: Report) -> Journal:
    """Run a drill, again while the machine stalls too much to measure anything, and write the report of the last run.

    The caller holds the locks, or nobody else knows the stack.
    """
    with reserved_folder(request.directory), _stack_for(access, request, report_progress) as (first_access, own_request):
        own_access, deadline = first_access, time.monotonic() + REPEAT_SECONDS
        notes = own_request.notes
        for attempts_left in reversed(range(MAX_ATTEMPTS)):
            result = DrillRunner(own_access, replace(own_request, notes=notes), report_progress).run()
            if not (result.is_void and attempts_left and time.monotonic() < deadline):
                break
            report_progress(f"{request.drill.name} is run again because the machine stalled: {result.summary}")
            notes = (*notes, f"{EARLIER_RUN}. {result.summary}")
            own_access = _current(own_access)
        result = result.model_copy(update={"stack": access.inventory.stack})
        save_report(result, request.directory)
        return result


def _current(access: Access) -> Access:
    """Read a stack again: an earlier run may have changed its passwords, its certificates or the hosts of its nodes."""
    return access.origin.reread() if isinstance(access, DeployedAccess) else access


@contextlib.contextmanager
def _stack_for(access: Access, request: DrillRequest, report_progress: Report) -> Iterator[tuple[Access, DrillRequest]]:
    """The user's stack; or a twin of it for a drill that needs test disks."""
    if isinstance(access, DeployedAccess) and not access.origin.has_state:
        if request.drill.traits.needs_pulumi:
            raise UsageError(f"{request.drill.name} needs the stack's Pulumi program; use --project in place of --outputs")
        request = replace(request, check_roles=False)
    if not request.drill.traits.needs_test_disks:
        yield access, request
        return
    if misfit := request.drill.misfit(access.inventory):
        raise InvalidInput(misfit)
    megabytes = request.drill.fault.megabytes
    note = f"This drill ran on a temporary twin of {access.inventory.stack}, with test disks of {megabytes} MiB."
    with twin_of(access.inventory, megabytes, report_progress) as twin:
        command = request.command and replace(request.command, connection=twin.connection)
        notes = (note, *request.notes)
        yield twin.access, replace(request, check_roles=False, patience_seconds=STEADY_SECONDS, notes=notes, command=command)
