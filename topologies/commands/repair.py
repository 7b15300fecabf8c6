"""Finds out what is wrong with a stack and repairs it: half-moved slots, slots with two owners or none, misplaced keys, …

usage: redis-topologies repair --stack NAME [--dry-run] [--accept-loss] [--json]
"""

import time
from pathlib import Path
from typing import Annotated, Any

import typer
lazy from rich.console import Console

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.commands._working import moving_bar
from topologies.errors import ExitCode, ToolkitError
from topologies.util.plural import plural
lazy from topologies.commands.reshard import show_progress
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.health.diagnosing.copies import describe_stale
lazy from topologies.health.diagnosing.problem_types import Problem
lazy from topologies.health.gather import with_ages
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.monitoring.operations import mark_operation
lazy from topologies.repair.repair_stages import Assessment, RepairResult, assess, repair
lazy from topologies.stack.lock import REPAIR

REPORTS = Path("reports")
"""Default folder of repair records, relative to the project."""


def main(
    stack: StackOption,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Say what is wrong and what would be done; change nothing.")] = False,
    accept_loss: Annotated[
        bool,
        typer.Option("--accept-loss", help="Allow steps that lose the data of missing nodes: takeovers, empty slots."),
    ] = False,
    record: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Where each step is recorded; default: reports/repair-STACK-TIME.jsonl."),
    ] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Find out what is wrong with a stack and repair it; data is given up only with --accept-loss.

    It works on the running servers. `recover` repairs Pulumi's state instead.
    """
    access = current_access(stack)
    console = make_console()
    if accept_loss:
        for node in with_ages(observe_stack(access), access.inventory).nodes:
            if node.is_stale and node.keys:
                make_console(stderr=True).print(f"warning: {describe_stale(node, time.time())}")
    if dry_run:
        with moving_bar():
            assessment = assess(access, accept_loss)
        if as_json:
            print_json(assessment_json(assessment))
        else:
            show(console, assessment)
        return ExitCode.MISSED if assessment.problems else ExitCode.OK
    path = record or stack.project.folder / REPORTS / f"repair-{stack}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}.jsonl"
    with (
        stack.locks.hold(REPAIR),
        mark_operation(access.inventory, "repair"),
        show_progress(make_console(stderr=True)) as (report, watch),
    ):
        try:
            result = repair(access, path, accept_loss, report, watch, lambda first: None if as_json else show(console, first))
        except ToolkitError as error:
            if path.exists():
                error.add(f"\nWhat was done before is recorded in {path}. Run the repair again to continue.")
            raise
    if as_json:
        print_json(result_json(result, path if result.did else None))
    else:
        show_result(console, result, path)
    return ExitCode.MISSED if result.left else ExitCode.OK


def show(console: Console, assessment: Assessment) -> None:
    """Print what is wrong, and what would be done."""
    if not assessment.problems:
        console.print("nothing is wrong")
        return
    _print_list(console, "found:", [problem.text for problem in assessment.problems])
    if assessment.plan.steps:
        console.print("to do:")
    for number, step in enumerate(assessment.plan.steps, start=1):
        console.print(f"  {number}. {step.text}")
    _print_list(console, "not done:", assessment.plan.held_back)


def _print_list(console: Console, title: str, lines: list[str] | tuple[str, ...]) -> None:
    if lines:
        console.print(title)
    for line in lines:
        console.print(f"  - {line}")


def show_result(console: Console, result: RepairResult, path: Path) -> None:
    """Print what was done and what is left."""
    if not result.did and not result.left:
        return
    for line in result.did:
        console.print(f"done: {line}")
    if result.did:
        console.print(f"{plural(len(result.did), 'step')} in {result.seconds:.1f} s, recorded in {path}")
    if not result.left:
        console.print("nothing is wrong any more")
        return
    _print_list(console, "left:", [problem.text for problem in result.left])
    if result.did:
        _print_list(console, "not done:", result.held_back)


def problem_json(problem: Problem) -> dict[str, Any]:
    """Convert a problem for --json."""
    return {"kind": problem.kind, "text": problem.text}


def assessment_json(assessment: Assessment) -> dict[str, Any]:
    """Build the --json output of a dry run."""
    return {
        "findings": [problem_json(problem) for problem in assessment.problems],
        "steps": [{"stage": step.stage, "text": step.text} for step in assessment.plan.steps],
        "held_back": assessment.plan.held_back,
    }


def result_json(result: RepairResult, path: Path | None) -> dict[str, Any]:
    """Build the --json output of a repair."""
    return {
        "found": [problem_json(problem) for problem in result.found],
        "did": result.did,
        "left": [problem_json(problem) for problem in result.left],
        "held_back": result.held_back,
        "seconds": round(result.seconds, 3),
        "record": str(path) if path else None,
    }
