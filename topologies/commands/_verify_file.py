"""`verify FILE`: a throwaway stack of that spec, its checks and its drills, with one folder of reports and one exit code."""

import os
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from topologies.checks.verify import Verification, check_stack, write_junit
from topologies.commands._output import make_console
from topologies.drills.run_drills import DrillResult, run_unlocked, worst_exit_code
from topologies.errors import ExitCode, InvalidInput, ToolkitError, UsageError
from topologies.remedies import by_hand
from topologies.throwaway.isolation import left_out
lazy from topologies.commands._spec_file import base_of, name_of_file
lazy from topologies.commands.drill import new_seed
lazy from topologies.drills.definition import Drill
lazy from topologies.drills.drill_file import drill_named
lazy from topologies.drills.report import junit as drill_junit
lazy from topologies.drills.report.files import create_folder
lazy from topologies.drills.runner import DrillRequest
lazy from topologies.drills.steady_state import STEADY_SECONDS
lazy from topologies.spec.problems import STRICT
lazy from topologies.stack.inventory import Access
lazy from topologies.testing.start import remove_abandoned_sandboxes
lazy from topologies.throwaway.spec_file import SpecFile, read_spec_file
lazy from topologies.throwaway.stack import throwaway_stack
lazy from topologies.util import junit

CHECKS = "verify"
"""The folder of the checks' report, beside those of the drills."""
WHY_LEFT_OUT = "because a throwaway stack must not touch production"


@dataclass(frozen=True)
class FileResult:
    verification: Verification
    left_out: Sequence[str]
    warnings: Sequence[str]
    fitted: Sequence[str]
    drills: list[DrillResult] = field(default_factory=list)

    @property
    def exit_code(self) -> ExitCode:
        return worst_exit_code([self.verification.exit_code, *(drill.exit_code for drill in self.drills)])


def report_name(file: Path) -> str:
    """The stack's name in reports. That of a sandbox would not do: CI services compare the results of jobs by their names."""
    return name_of_file(str(file)) or "spec"


def verify_file(file: Path, overrides: Mapping[str, str], drill_names: Sequence[str], folder: Path) -> FileResult:
    """Raises ToolkitError if there can be no stack, after writing that into the report."""
    name = report_name(file)
    _clear(folder / CHECKS)
    with _reporting_errors(name, CHECKS, folder):
        drills = _drills_named(drill_names)
        for drill in drills:
            _clear(folder / drill.name)
        spec = read_spec_file(file, overrides, base_of(file))
        warnings = [warning.located for warning in spec.warnings]
        if warnings and os.environ.get(STRICT):
            raise InvalidInput(f"{STRICT} is set, and {file} has warnings:", tuple(warnings))
        for drill in drills:
            _require_fit(drill, spec.data)
        for warning in warnings:
            _say(f"{file}: warning: {warning}")
        if omitted := left_out(spec.data):
            _say(f"not verified, {WHY_LEFT_OUT}: {', '.join(omitted)}")
        remove_abandoned_sandboxes()
        for sentence in spec.fitted:
            _say(sentence)
        with throwaway_stack(spec.data, progress=_say) as stack:
            fitted = [*spec.fitted, *stack.fitted]
            result = FileResult(check_stack(stack.access, stack.connection), omitted, warnings, fitted)
            write_junit(result.verification, name, folder / CHECKS, _remarks(name, spec, fitted))
            for drill in drills:
                result.drills.append(_run_drill(stack.access, drill, name, folder))
                if result.drills[-1].is_interrupted:
                    raise KeyboardInterrupt
    return result


def _clear(folder: Path) -> None:
    create_folder(folder)
    (folder / junit.FILE).unlink(missing_ok=True)  # a runner may keep the folder of an earlier job


def _drills_named(names: Sequence[str]) -> list[Drill]:
    """Raises UsageError if two reports would share a folder, and InvalidInput for a drill file."""
    drills: dict[str, Drill] = {}
    for name in names:
        drill = drill_named(name)
        if drill.name == CHECKS or drills.setdefault(drill.name, drill) != drill:
            raise UsageError(f"the report of {name} would replace another one in the folder {drill.name}; rename the drill file")
    return list(drills.values())


def _remarks(name: str, spec: SpecFile, fitted: Sequence[str]) -> list[junit.Case]:
    """Warnings, and all that the checks did not see, as skipped tests: JUnit has no other place that CI services show."""
    remarks = [(f"warning: {warning}", warning.located) for warning in spec.warnings]
    remarks += [(f"not verified: {path}", f"left out, {WHY_LEFT_OUT}") for path in left_out(spec.data)]
    remarks += [(f"not verified as declared: {sentence}", sentence) for sentence in fitted]
    return [junit.Case(f"{CHECKS}.{name}.Spec", title, 0, "skipped", message) for title, message in remarks]


def _require_fit(drill: Drill, spec: Mapping[str, Any]) -> None:
    if spec["topology"] not in drill.topologies:
        raise UsageError(f"{drill.name} is for {', '.join(drill.topologies)}, and this spec is {spec['topology']}")
    if drill.on_topology(spec["topology"]).traits.needs_pulumi:
        raise UsageError(
            f"{drill.name} needs a stack that Pulumi has deployed",
            by_hand("deploy one with up, in a shell of the sandbox `empty` if it must not stay, and run the drill there"),
        )


def _run_drill(access: Access, drill: Drill, name: str, folder: Path) -> DrillResult:
    request = DrillRequest(drill, folder / drill.name, seed=new_seed(), check_roles=False, patience_seconds=STEADY_SECONDS)
    try:
        with _reporting_errors(name, drill.name, folder):
            journal = run_unlocked(access, request, _say).model_copy(update={"stack": name})
    except ToolkitError as error:
        return DrillResult(request, refusal=error)
    drill_junit.save(journal, request.directory)
    return DrillResult(request, journal)


@contextmanager
def _reporting_errors(name: str, part: str, folder: Path) -> Iterator[None]:
    """Write an error into the report of a part, which would otherwise be missing from the CI service's list of tests."""
    started = time.monotonic()
    try:
        yield
    except ToolkitError as error:
        seconds = time.monotonic() - started
        is_finding = isinstance(error, InvalidInput) or error.exit_code == ExitCode.MISSED
        case = junit.Case(f"{part}.{name}", f"{part} can run", seconds, "failure" if is_finding else "error", str(error))
        (folder / part / junit.FILE).write_text(junit.junit_xml(f"{part} on {name}", [case], seconds), encoding="utf-8")
        raise


def _say(text: str) -> None:
    make_console(stderr=True).print(text, soft_wrap=True)
