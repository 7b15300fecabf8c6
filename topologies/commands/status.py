"""Shows every node of a running stack as it is now, and one line of verdict.

Exit code 0 when all is as declared, 10 when the stack is degraded or down, 20 when that is not known, 69 when no node answers.
"""

from typing import Annotated

import typer

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._libraries import import_clients
from topologies.errors import ExitCode
lazy from topologies.commands._status_run import show_status


def main(
    stack: StackOption,
    as_json: JsonOption = False,
    watch: Annotated[bool, typer.Option("--watch", help="Refresh until Ctrl-C; with --json one line per refresh.")] = False,
    interval: Annotated[float, typer.Option(min=0.2, max=3600, help="Seconds between two refreshes with --watch.")] = 2.0,
) -> ExitCode:
    """Show role, shard, slots, lag, memory, keys, persistence and health of every node, and a verdict."""
    with stack.deriving_key():
        import_clients()
    return show_status(stack, as_json, watch, interval)
