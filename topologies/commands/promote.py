"""Moves the writes to a standby at a second site, planned and without loss; --accept-loss when the other site is lost."""

from datetime import UTC, datetime
from typing import Annotated

import typer

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode
from topologies.remedies import Remedy
lazy from topologies.commands.switchover import publish
lazy from topologies.operations.promotion import promote, promote_by_force
lazy from topologies.stack.lock import SWITCHOVER


def main(
    stack: StackOption,
    force: Annotated[
        bool,
        typer.Option("--accept-loss", help="Promote without the other site; writes that the standby lacks are lost."),
    ] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Let a standby take the writes, and make the other site its standby.

    Run it again to finish an interrupted promotion, and when the old site is back after --accept-loss.
    """
    report = make_console(stderr=True).print
    with stack.locks.hold(SWITCHOVER):
        access = stack.access()
        done = (promote_by_force if force else promote)(access, report)
        is_published = access.inventory.published_primary == done.primary or publish(stack, access, done.primary, report)
    heard, synced = (_moment(done.record.heard_at), _moment(done.record.synced_at)) if done.record else (None, None)
    if done.record:
        other = done.record.other_site
        report(f"last heard from {other}: {heard or 'unknown'}; has all its writes until: {synced or 'unknown'}")
    if done.standby is None:
        report(
            f"warning: writes at the old site are paused only while {stack} reaches it, so keep applications away from it. "
            f"Whenever it runs, `{Remedy.STATUS(stack).command()}` says what to do"
        )
    pause = done.pause_seconds and round(done.pause_seconds, 3)
    if as_json:
        result = {"stack": stack.name, "primary": done.primary, "standby": done.standby, "pause_seconds": pause}
        print_json({**result, "last_heard_at": heard, "synced_at": synced})
    else:
        after = f" after a pause of {pause} s" if pause else ""
        make_console().print(f"{stack} takes writes{after}; give applications `{Remedy.CONNECTION(stack).command()}`")
    return ExitCode.OK if is_published else ExitCode.MISSED


def _moment(unix_time: int) -> str | None:
    return datetime.fromtimestamp(unix_time, UTC).isoformat() if unix_time else None
