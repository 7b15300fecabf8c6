"""Shows what this machine lacks for running stacks."""

from collections.abc import Sequence
from dataclasses import asdict

lazy from rich.text import Text

from topologies.commands._command import JsonOption
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode
from topologies.paths import state_folder
lazy from topologies.checks.doctor import MachineCheck, Result, check_machine
lazy from topologies.docker.engine.late_start import wait_for_engine_service

COLORS = {"ok": "green", "note": "yellow", "unknown": "magenta", "failed": "red"}
VERDICTS = {
    ExitCode.OK: "this machine is ready",
    ExitCode.UNKNOWN: "nothing failed, but not everything could be checked",
    ExitCode.MISSED: "this machine is not ready",
    ExitCode.UNREACHABLE: "this machine is not ready",
}


def main(as_json: JsonOption = False) -> ExitCode:
    """Check Docker, images, kernel, disk and Pulumi, and suggest fixes. Changes nothing.

    It looks at no stack: `check` reads spec files, and `drift` and `verify` check a running stack.

    Exits with 69 when Docker does not answer, 10 when another check fails, 20 when one has no result.
    """
    wait_for_engine_service()
    checks = list(check_machine(state_folder()))
    code = exit_code_of(checks)
    if as_json:
        print_json({"ready": code == ExitCode.OK, "checks": [asdict(check) for check in checks]})
        return code
    console, width = make_console(), max(len(check.name) for check in checks)
    for check in checks:
        result = (f"{check.result:<9}", COLORS[check.result])
        console.print(Text.assemble(result, f"{check.name:<{width}}  {check.text}"), soft_wrap=True)
    console.print(VERDICTS[code])
    return code


def exit_code_of(checks: Sequence[MachineCheck]) -> ExitCode:
    if failed := {check.name for check in checks if check.result == Result.FAILED}:
        return ExitCode.UNREACHABLE if "docker" in failed else ExitCode.MISSED
    return ExitCode.UNKNOWN if any(check.result == Result.UNKNOWN for check in checks) else ExitCode.OK
