"""Shows the logs of a stack's containers, merged in order of time."""

import sys
import time
from collections.abc import Sequence
from typing import Annotated

import typer

from topologies.commands._command import StackOption
from topologies.commands._escapes import printable
from topologies.commands._output import make_console
from topologies.commands._time_window import SinceOption, TimeWindow, UntilOption, local_time, parse_window
from topologies.errors import ExitCode, UsageError
lazy from topologies.docker.containers.node_logs import NodeLogs, StackContainer
lazy from topologies.docker.containers.stack_containers import all_containers, declared_containers
lazy from topologies.docker.engine.stack_engines import StackEngines
lazy from topologies.monitoring.image import CONTAINER as MONITORING_CONTAINER
lazy from topologies.spec.host_names import LOCAL_HOST
lazy from topologies.stack.inventory import Inventory

POLL_SECONDS = 1.0
ENGINE_TIMEOUT_SECONDS = 15
DEFAULT_TAIL = 100


def main(
    stack: StackOption,
    node: Annotated[
        str | None,
        typer.Argument(metavar="NAME", help="A node, endpoint, backup-agent or monitoring; default: all.", show_default=False),
    ] = None,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Print new lines until Ctrl-C, also across restarts.")] = False,
    tail: Annotated[
        int | None,
        typer.Option(
            min=1, max=10_000_000, metavar="N", help="The last N lines of each container; default: 100, or all with --since."
        ),
    ] = None,
    since: SinceOption = None,
    until: UntilOption = None,
) -> ExitCode:
    """Show the logs of the containers, also of stopped ones, merged in order of time. Exit code 69 when one cannot be read."""
    window = parse_window(since, until, time.time())
    if follow and until is not None:
        raise UsageError("--follow prints new lines, so leave --until out")
    if tail is None and since is None:
        tail = DEFAULT_TAIL
    inventory = stack.access().inventory
    engines = StackEngines(inventory, ENGINE_TIMEOUT_SECONDS)
    containers = _named(inventory, engines, node) if node else all_containers(inventory, engines)
    logs = NodeLogs(engines, containers, tail, window.since, window.until)
    width = max(len(entry.name) for entry in containers)
    reported: dict[str, str] | None = None
    while True:
        lines, problems = logs.read()
        print("".join(f"{line.node:<{width}} | {printable(line.text)}\n" for line in lines), end="", flush=True)
        if reported is None:
            _explain_extent(logs, window, tail)
        for name in sorted(problems.keys() - (reported or {}).keys()):
            make_console(stderr=True).print(f"the log of {name} cannot be read: {problems[name]}", style="red")
        if not follow:
            return ExitCode.UNREACHABLE if problems else ExitCode.OK
        reported = problems
        time.sleep(POLL_SECONDS)


def _named(inventory: Inventory, engines: StackEngines, name: str) -> Sequence[StackContainer]:
    """The container of that name, or those of several hosts, such as `endpoint-a` and `endpoint-b`. Raises UsageError."""
    if declared := [entry for entry in declared_containers(inventory) if entry.name == name]:
        return declared
    known = all_containers(inventory, engines)
    if inventory.declared.monitoring is not None:  # All stacks share it, so it is shown only on request.
        known.append(StackContainer("monitoring", MONITORING_CONTAINER, LOCAL_HOST))
    if chosen := [entry for entry in known if name in (entry.name, entry.name.removesuffix(f"-{entry.docker_host}"))]:
        return chosen
    raise UsageError(f"stack {inventory.stack} has no container {name!r}; it has {', '.join(entry.name for entry in known)}")


def _explain_extent(logs: NodeLogs, window: TimeWindow, tail: int | None) -> None:
    """Say which time was read, and where earlier lines are missing."""
    notes = []
    if window.since or window.until:
        start = local_time(window.since) if window.since else "the beginning"
        notes.append(f"from {start} to {local_time(window.until) if window.until else 'now'}; the servers log in UTC")
    for name, created_at in logs.too_new.items():
        notes.append(f"the log of {name} begins with its container, at {local_time(created_at)}")
    if logs.cut:
        notes.append(f"cut to the last {tail} lines of {', '.join(logs.cut)}; --since or a larger --tail shows more")
    for note in notes:
        print(f"note: {note}", file=sys.stderr, flush=True)
