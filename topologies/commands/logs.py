"""Shows the logs of a stack's nodes, merged in order of time."""

import time
from typing import Annotated

import typer

from topologies.commands._command import StackOption
from topologies.commands._escapes import printable
from topologies.commands._output import make_console
from topologies.errors import ExitCode
lazy from topologies.docker.containers.node_logs import NodeLogs
lazy from topologies.docker.engine.stack_engines import StackEngines

POLL_SECONDS = 1.0
ENGINE_TIMEOUT_SECONDS = 15


def main(
    stack: StackOption,
    node: Annotated[str | None, typer.Argument(metavar="NODE", help="One node; default: all.", show_default=False)] = None,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Print new lines until Ctrl-C, also across restarts.")] = False,
    tail: Annotated[
        int, typer.Option(min=1, max=10_000_000, metavar="N", help="Start with the last N lines of each node.")
    ] = 100,
) -> ExitCode:
    """Show the logs of the nodes, also of stopped ones, merged in order of time. Exit code 69 when one cannot be read."""
    inventory = stack.access().inventory
    nodes = [inventory.node(node)] if node else inventory.nodes
    logs = NodeLogs(StackEngines(inventory, ENGINE_TIMEOUT_SECONDS), nodes, tail)
    width = max(len(entry.name) for entry in nodes)
    reported: dict[str, str] = {}
    while True:
        lines, problems = logs.read()
        print("".join(f"{line.node:<{width}} | {printable(line.text)}\n" for line in lines), end="", flush=True)
        for name in sorted(problems.keys() - reported.keys()):
            make_console(stderr=True).print(f"the log of {name} cannot be read: {problems[name]}", style="red")
        if not follow:
            return ExitCode.UNREACHABLE if problems else ExitCode.OK
        reported = problems
        time.sleep(POLL_SECONDS)
