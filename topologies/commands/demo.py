"""Crashes a primary of a sandbox under load, and shows what that cost. It needs only Docker, and leaves only the report."""

from pathlib import Path
from typing import Annotated, Literal

import typer

from topologies.commands._command import JsonOption
from topologies.commands._output import make_console, print_json
from topologies.commands.drill import REPORTS, new_seed, show_journal, summary_of
from topologies.errors import ExitCode
from topologies.remedies import Remedy
from topologies.util.plural import plural
lazy from topologies.drills.definition import find
lazy from topologies.drills.report.files import create_folder
lazy from topologies.drills.run_drills import run_unlocked
lazy from topologies.drills.runner import DrillRequest
lazy from topologies.testing.start import sandbox


def main(
    topology: Annotated[Literal["cluster", "sentinel"], typer.Option(help="What to break.")] = "cluster",
    report: Annotated[Path, typer.Option(metavar="DIR", help="Where the report goes.")] = REPORTS / "demo",
    as_json: JsonOption = False,
) -> ExitCode:
    """Start a sandbox, crash a primary while clients write, and report what was lost and for how long writes were refused."""
    console = make_console(stderr=True)
    create_folder(report)
    console.print(f"starting a {topology} in Docker")
    with sandbox(topology) as stack:
        console.print(f"{stack.name} is ready: {plural(len(stack.access.inventory.nodes), 'node')}")
        request = DrillRequest(find("crash-process"), report, seed=new_seed(), check_roles=False)
        journal = run_unlocked(stack.access, request, console.print)
    if as_json:
        print_json(summary_of(journal, report))
    else:
        show_journal(journal, report)
        console.print(f"the sandbox is removed; for a stack of your own: {Remedy.INIT(None, 'shop').command()}")
    return journal.exit_code
