"""Rotates the passwords, certificates or certificate authority of a running stack without downtime."""

from collections.abc import Sequence
from functools import partial
from typing import Annotated

import typer

from topologies.commands._command import JsonOption, StackOption, make_console, print_json
from topologies.errors import ExitCode, InvalidInput, Unreachable, UsageError
from topologies.health.observation import observe
from topologies.hosts.state_guard import current_access
from topologies.next_steps import Blank, Remedy, advised
from topologies.rotation.progress import is_unfinished
from topologies.rotation.rotate_secrets import (
    Begin,
    all_of,
    new_authority,
    new_certificates,
    new_passwords,
    revoke_expired,
    rotate,
)
from topologies.rotation.schedule import What, what_is_due
from topologies.security.ca_folder import ca_folder
from topologies.spec.durations import seconds_of
from topologies.stack.pending_edits import take_over_settings


def main(
    stack: StackOption,
    what: Annotated[What | None, typer.Argument(help="What to replace.", show_default=False)] = None,
    user: Annotated[list[str] | None, typer.Option(metavar="NAME", help="Only this user; repeatable. Default: all.")] = None,
    grace: Annotated[
        int | None,
        typer.Option(
            metavar="TIME", parser=seconds_of, help="Time for applications to change: 90s, 10m, 7d. Default: rotation.grace."
        ),
    ] = None,
    if_due: Annotated[
        bool, typer.Option("--if-due", help="Replace what is older than the spec allows, and continue without waiting. For cron.")
    ] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Replace the passwords, the certificates or the certificate authority of a stack.

    During a grace period both the old and the new password or authority work, so that applications can switch. If the command is
    interrupted, run it again to resume. To replace a password of your own, change it where the spec names it, and run `up`.
    """
    if if_due == (what is not None):
        raise UsageError("say what to replace, for example `passwords`, or use --if-due")
    if user and what != "passwords":
        raise UsageError("--user goes with `passwords` only")
    console = make_console(stderr=True)
    access = current_access(stack)
    take_over_settings(stack)
    settings = access.inventory.declared.rotation
    grace_seconds = seconds_of(settings.grace) if grace is None else grace
    observation = observe(access)
    wanted: Sequence[What] = [what] if what else [*what_is_due(access.inventory, settings, observation)]

    def report(line: str) -> None:
        console.print(f"rotate: {line}")

    has_revoked = if_due and revoke_expired(stack, report)
    if not wanted and not is_unfinished(stack.rotations(), access.inventory):
        if as_json:
            print_json({"stack": stack.name})
        else:
            make_console().print("done" if has_revoked else "nothing is due")
        return ExitCode.OK
    if silent := [node.name for node in observation.nodes if not node.reachable]:
        raise Unreachable(
            f"{', '.join(silent)} would miss the new secrets, because nothing answers there",
            Remedy.UP(stack, then="this command again"),
        )
    if (folder := ca_folder(access.inventory.declared, stack.project.folder)) and not folder.is_dir():
        raise InvalidInput(
            advised(
                f"{folder}, the folder of tls.ca, is gone",
                Remedy.UP(stack, Blank("FILE"), when="if it has moved with the spec to FILE"),
            )
        )
    begins: dict[What, Begin] = {
        "passwords": new_passwords(user or (), grace_seconds),
        "certificates": partial(new_certificates, base=stack.project.folder),
        "ca": new_authority(grace_seconds),
    }
    if what == "passwords" and not user and (own := access.inventory.own_password_users):
        report(f"your own passwords stay as they are: {', '.join(own)}")
    try:
        done = rotate(stack, all_of([begins[one] for one in wanted]), report, wait=not if_due)
    except KeyboardInterrupt:
        console.print("rotate: interrupted; nobody is locked out, and the same command, or --if-due, continues")
        raise
    if as_json:
        print_json({"stack": stack.name, **done.model_dump(mode="json", exclude_defaults=True)})
    elif done.unfinished:
        until = f"{done.ends:%Y-%m-%d %H:%M:%S} UTC" if done.ends else "the next step"
        make_console().print(f"applications have until {until} to use the new `connection`; then --if-due continues")
    else:
        make_console().print("done")
    return ExitCode.OK
