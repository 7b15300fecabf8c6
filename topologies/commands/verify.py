"""Compares a stack with its spec: processes, limits, users, secrets, configuration, replication, clients.

usage: redis-topologies verify --stack STACK [--report DIR] [--json]
       redis-topologies verify FILE [--drill NAME|FILE]... [--set PATH=VALUE]... [--report DIR] [--json]

On a running stack it writes a few keys, removes them, and changes nothing else. Exit code 0 when everything is as declared, 10
when a check failed, 20 when one could not run, 69 when the stack is not up.
"""

from pathlib import Path
from typing import Annotated, Any

import typer
lazy from rich.console import Console

from topologies.commands._command import JsonOption, NameOption, stack_of
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, Unreachable, UsageError
from topologies.util.plural import plural
lazy from topologies.checks.examination import examine_stack
lazy from topologies.checks.verify import Verification, check_stack, write_junit
lazy from topologies.commands import drill
lazy from topologies.commands._console import new_table
lazy from topologies.commands._spec_file import overrides_of
lazy from topologies.commands._verify_file import report_name, verify_file
lazy from topologies.commands._working import working
lazy from topologies.docker.engine.tunnel import reach_stack
lazy from topologies.health.diagnosing.diagnosis import diagnose
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.stack.inventory import Access
lazy from topologies.stack.stack import Stack

MAX_FAILURES_SHOWN = 40
VERDICTS = {ExitCode.OK: "as declared", ExitCode.MISSED: "NOT as declared", ExitCode.UNKNOWN: "unknown"}


def require_up(access: Access) -> None:
    """Raises Unreachable when not a single node of the stack answers."""
    if not observe_stack(access).answering:
        reach_stack(access.inventory.stack)  # raises the true cause if the nodes run, and this machine has no way there
        raise Unreachable(f"stack {access.inventory.stack} is not up: ", diagnose(examine_stack(access)).causes[0].message)


def show(console: Console, name: str, verification: Verification) -> None:
    """Print the summary by group, every failure with its reason, and hints about the machine."""
    inventory = verification.inventory
    engine = f"{inventory.engine.name} {inventory.engine.version}"
    console.print(f"{name}: {inventory.topology}, {engine}, {plural(len(inventory.nodes), 'node')}")
    table = new_table("what was checked", "checks", "failed", numbers=("checks", "failed"))
    for group in dict.fromkeys(check.group for check in verification.checks):
        own = [check for check in verification.checks if check.group == group]
        failed = sum(check.result == "failed" for check in own)
        table.add_row(group, str(len(own)), str(failed) if failed else "-", style="red" if failed else None)
    console.print(table)
    problems = [check for check in verification.checks if check.result != "passed"]
    for check in problems[:MAX_FAILURES_SHOWN]:
        console.print(f"{check.result.upper()} {check.group}: {check.name}\n       {check.reason}", soft_wrap=True)
    if len(problems) > MAX_FAILURES_SHOWN:
        console.print(f"… and {len(problems) - MAX_FAILURES_SHOWN} more (all of them: --json)")
    for hint in verification.hints:
        console.print(f"hint: {hint}", soft_wrap=True)
    counts = f"{plural(verification.count('passed'), 'check')} passed, {verification.count('failed')} failed"
    if unknown := verification.count("unknown"):
        counts += f", {unknown} could not run"
    console.print(f"{VERDICTS[verification.exit_code]}: {counts}, in {verification.seconds:.1f} s")


def as_data(name: str, verification: Verification) -> dict[str, Any]:
    return {
        "stack": name,
        "topology": verification.inventory.topology,
        "as_declared": verification.exit_code == ExitCode.OK,
        "passed": verification.count("passed"),
        "failed": verification.count("failed"),
        "unknown": verification.count("unknown"),
        "seconds": round(verification.seconds, 1),
        "hints": list(verification.hints),
        "checks": [check.as_data() for check in verification.checks],
    }


def main(
    context: typer.Context,
    file: Annotated[
        Path | None, typer.Argument(metavar="FILE", help="A spec, to verify a throwaway stack of it.", show_default=False)
    ] = None,
    stack: NameOption = None,
    drills: Annotated[
        list[str] | None,
        typer.Option("--drill", metavar="NAME|FILE", help="With FILE: run this drill after the checks. Repeatable."),
    ] = None,
    settings: Annotated[
        list[str] | None, typer.Option("--set", metavar="PATH=VALUE", help="With FILE: override one of its fields. Repeatable.")
    ] = None,
    report: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Where junit.xml goes; default with FILE: reports/NAME.")
    ] = None,
    as_json: JsonOption = False,
) -> int:
    """Test that a stack does what its spec declares: logins, persistence, replication, containers.

    With FILE, it creates a throwaway stack of that spec, tests it, runs the drills that you name, and removes it.
    `drift` only compares settings, `check` reads spec files, and `doctor` checks this machine.
    """
    if file is None:
        if drills or settings:
            raise UsageError("--drill and --set need a spec, as in `verify shop.yaml`; a running stack has `drill run`")
        return _verify_stack(stack_of(context, stack), report, as_json)
    if stack is not None:
        raise UsageError(f"give either a spec or a running stack: `verify {file}`, or `verify --stack {stack}`")
    return _verify_file(file, overrides_of(settings or []), drills or [], report, as_json)


def _verify_stack(stack: Stack, report: Path | None, as_json: bool) -> ExitCode:
    access = stack.access()
    with working():
        require_up(access)
        verification = check_stack(access, stack.connection())
    if as_json:
        print_json(as_data(stack.name, verification))
    else:
        show(make_console(), stack.name, verification)
    if report:
        write_junit(verification, stack.name, report)
    return verification.exit_code


def _verify_file(file: Path, overrides: dict[str, str], drills: list[str], report: Path | None, as_json: bool) -> ExitCode:
    # These are slow to import, and a running stack needs none of them.
    name = report_name(file)
    folder = report or drill.REPORTS / name
    result = verify_file(file, overrides, drills, folder)
    summaries = [
        drill.summary_of(done.journal, done.request.directory) if done.journal else drill.summary_without_journal(done, name)
        for done in result.drills
    ]
    if as_json:
        more = {
            "left_out": result.left_out,
            "fitted": result.fitted,
            "warnings": result.warnings,
            "drills": summaries,
            "report": str(folder),
        }
        print_json(as_data(name, result.verification) | more)
        return result.exit_code
    console = make_console()
    show(console, name, result.verification)
    for summary in summaries:
        console.print(f"{summary['drill']}: {summary['result']}: {summary['summary']}", soft_wrap=True)
    console.print(f"reports: {folder}")
    return result.exit_code
