"""Shows what has happened to a stack, in order of time.

Exit code 0 when everything could be read, and 20 when the timeline may lack something.
"""

import os
import time

import typer

from topologies.commands._command import JsonOption, NameOption, project_of, stack_of
from topologies.commands._log import is_verbose
from topologies.commands._output import make_console, print_json
from topologies.commands._time_window import SinceOption, UntilOption, parse_window
from topologies.commands._working import moving_bar
from topologies.errors import ExitCode, Unreachable
lazy from topologies.commands._events import as_json_data, as_lines
lazy from topologies.events.location import locate
lazy from topologies.events.timeline import gather_timeline
lazy from topologies.provision.lifecycle.find_deployment import deployment_of
lazy from topologies.stack.stack import Stack

DEFAULT_SECONDS = 86400


def main(
    context: typer.Context,
    stack: NameOption = None,
    since: SinceOption = None,
    until: UntilOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show crashes, failovers, commands, backups, alerts and slow commands; by default those of the last 24 hours.

    Events that belong together share a line, unless -v is given. Exit code 20 when a part of the stack cannot be read.
    """
    now = time.time()
    window = parse_window(since, until, now)
    first = window.since or max(1.0, (window.until or now) - DEFAULT_SECONDS)
    found = _stack_up_or_down(context, stack)
    location = locate(found)
    with moving_bar():
        timeline = gather_timeline(location, found.access, first, window.until)
    if as_json:
        print_json(as_json_data(timeline))
    else:
        console = make_console()
        width = console.width if console.is_terminal or "COLUMNS" in os.environ else None
        for line in as_lines(timeline, width, is_folded=not is_verbose()):
            console.print(line, soft_wrap=True)
    return ExitCode.UNKNOWN if timeline.unread else ExitCode.OK


def _stack_up_or_down(context: typer.Context, name: str | None) -> Stack:
    """After `down`, a user's own program knows its stacks only by what it has kept for their data."""
    try:
        return stack_of(context, name)
    except Unreachable:
        return deployment_of(project_of(context, name), name).named_stack()
