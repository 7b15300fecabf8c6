"""Rotates the passwords, certificates or certificate authority of a running stack without downtime."""

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Annotated

import typer

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, InvalidInput, ToolkitError, UsageError
from topologies.operations.rotation.schedule import What, expiring, what_is_due
from topologies.remedies import Blank, Remedy, advised, by_hand
from topologies.spec.durations import seconds_of
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.health.diagnosing.preconditions import require_rotatable
lazy from topologies.health.observing.observation import Observation, observe_stack
lazy from topologies.operations.rotation.authority import authority_term
lazy from topologies.operations.rotation.progress import authority_warning, is_unfinished, is_waiting
lazy from topologies.operations.rotation.renewal import require_lasting, take_renewed_files
lazy from topologies.operations.rotation.rotate_secrets import (
    Begin,
    all_of,
    new_authority,
    new_certificates,
    new_passwords,
    revoke_expired,
    rotate,
)
lazy from topologies.security.ca_folder import CA_KEY, ca_folder
lazy from topologies.stack.inventory import Access
lazy from topologies.stack.stack import Stack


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
        bool, typer.Option("--if-due", help="Replace what expires soon or is older than the spec allows; never wait. For cron.")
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
    access = current_access(stack)
    stack.take_over_settings()
    if what is None:
        has_acted = _rotate_what_is_due(stack, access, grace)
    else:
        has_acted = True
        if what == "passwords" and not user and (own := access.inventory.own_password_users):
            _report(f"your own passwords stay as they are: {', '.join(own)}")
        _rotate(stack, observe_stack(access), _begins(stack, grace, user or ())[what], what)
    rotations = stack.rotations()
    if as_json:
        shown = rotations.model_dump(mode="json", exclude_defaults=True) if has_acted or rotations.unfinished else {}
        print_json({"stack": stack.name, **shown})
    elif if_due and rotations.unfinished:
        until = f"{rotations.ends:%Y-%m-%d %H:%M:%S} UTC" if rotations.ends else "the next step"
        make_console().print(f"applications have until {until} to use the new `connection`; then --if-due continues")
    else:
        make_console().print("done" if has_acted else "nothing is due")
    return ExitCode.OK


def _begins(stack: Stack, grace: int | None, users: Sequence[str] = ()) -> dict[What, Begin]:
    seconds = seconds_of(stack.access().inventory.declared.rotation.grace) if grace is None else grace
    return {
        "passwords": new_passwords(users, seconds),
        "certificates": partial(new_certificates, base=stack.project.folder),
        "ca": new_authority(seconds, shortens=grace is not None),
    }


def _rotate_what_is_due(stack: Stack, access: Access, grace: int | None) -> bool:
    """Returns whether anything was changed. Only changes and warnings go to stderr, so that cron need mail nothing else."""
    inventory, observation, now = access.inventory, observe_stack(access), datetime.now(UTC)
    folder = ca_folder(inventory.declared, stack.project.folder)
    issued_in = folder if folder and not (folder / CA_KEY).exists() else None
    if expiring(observation):
        _require_folder(stack)
    has_acted = revoke_expired(stack, _report)
    if issued_in:
        has_acted |= take_renewed_files(stack, issued_in, observation, _report)
    rotations, begins = stack.rotations(), _begins(stack, grace)
    due = [*what_is_due(inventory, observation, rotations, issues_certificates=not issued_in)]
    if (term := authority_term(inventory)) and observation.at >= term.notice:
        begins["ca"] = new_authority(max(0, term.expires - observation.at))  # applications get all the time that is left
    can_wait = is_waiting(rotations, stack.access().inventory) and rotations.ends is not None and now < rotations.ends
    if due or (is_unfinished(rotations, stack.access().inventory) and not can_wait):
        _rotate(stack, observation, all_of([begins[one] for one in due]), None)
        has_acted = True
    if term and term.expires <= observation.at and not folder:
        _report("the certificate authority had expired; applications that do not trust the new one need the new `connection`")
    access = stack.access()
    require_lasting(observe_stack(access) if has_acted else observation, access.inventory, issued_in)
    if warning := authority_warning(access.inventory, now):
        _report(warning)
    return has_acted


def _rotate(stack: Stack, observation: Observation, begin: Begin, awaited: What | None) -> None:
    require_rotatable(observation, stack.access().inventory)
    _require_folder(stack)
    try:
        rotate(stack, begin, _report, wait=awaited is not None, waits_for_authority=awaited == "ca")
    except ToolkitError as error:
        if is_unfinished(stack.rotations(), stack.access().inventory):
            again = by_hand("when the cause is solved, run this command again")
            error.add(". The rotation is not finished, and nobody is locked out", again)
        raise
    except KeyboardInterrupt:
        _report("interrupted; nobody is locked out, and the same command, or --if-due, continues")
        raise


def _require_folder(stack: Stack) -> None:
    if (folder := ca_folder(stack.access().inventory.declared, stack.project.folder)) and not folder.is_dir():
        raise InvalidInput(
            advised(
                f"{folder}, the folder of tls.ca, is gone",
                Remedy.UP(stack, Blank("FILE"), when="if it has moved with the spec to FILE"),
            )
        )


def _report(line: str) -> None:
    make_console(stderr=True).print(f"rotate: {line}")
