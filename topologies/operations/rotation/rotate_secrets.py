"""Carries a rotation out: one `pulumi up` for each phase, and the grace period between them.

The phase is written into the stack's configuration before it takes effect. So whatever interrupts a rotation, it continues from
there: with this command, or with any `pulumi up` for the phase that was interrupted. Nodes revoke an old password at the end of
the grace period even if nothing continues (`revocations.py`).
"""

import time
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

from topologies.docker.state.update_stack import update_stack
from topologies.errors import CheckFailed, UsageError
from topologies.operations.rotation.authority import authority_term
from topologies.operations.rotation.progress import deadlines, expired_passwords, is_waiting
from topologies.remedies import Remedy, guide
from topologies.security.ca_folder import CA_KEY, ca_folder
from topologies.security.certificate_lifetimes import renewal_time
from topologies.security.rotation_phases import Rotation, Rotations
from topologies.servers.tls_handshake import PEM_END
from topologies.stack.inventory import Inventory, Login
from topologies.stack.lock import ROTATION, UPDATE
from topologies.stack.stack import Stack
from topologies.util.progress import Report

POLL_SECONDS = 1.0

Begin = Callable[[Rotations, Inventory], Rotations]
"""Adds new rotations to those in the configuration. Pure."""


def new_passwords(users: Sequence[str], grace_seconds: float) -> Begin:
    """A new password for `users`; without any, for all whose passwords are generated.

    Users who have two valid passwords already get no third one: their rotation goes on. For a named user with an own password,
    the grace period of the old one is shortened. Raises UsageError for an unknown user, and if there is no such old password.
    """

    def begin(rotations: Rotations, inventory: Inventory) -> Rotations:
        known = tuple(inventory.users["data"])
        if unknown := [user for user in users if user not in known]:
            raise UsageError(f"stack {inventory.stack} has no user {unknown[0]!r}; its users are {', '.join(known)}")
        begun = dict(rotations.passwords)
        for user in users or [user for user in known if user not in inventory.own_password_users]:
            before, login = begun.get(user), inventory.logins.get(user, Login())
            if user in inventory.own_password_users:
                begun[user] = _end_of_grace(user, inventory, grace_seconds)
                continue
            if before and before.generation < login.generation:  # another clone has rotated since
                before = None
            if before is None and login.also_valid:  # the configuration was lost
                begun[user] = Rotation(generation=login.generation, grace_seconds=grace_seconds)
            elif before is None or (before.phase == "done" and not login.also_valid):
                latest = max(login.generation, before.generation if before else 1)
                begun[user] = Rotation(generation=latest + 1, grace_seconds=grace_seconds)
        return rotations.model_copy(update={"passwords": begun})

    return begin


def _end_of_grace(user: str, inventory: Inventory, grace_seconds: float) -> Rotation:
    """The rest of the change that `up` began when it read another own password."""
    login = inventory.logins.get(user, Login())
    if not login.also_valid:
        raise UsageError(
            f"the password of {user} is your own, and comes from {inventory.declared.passwords[user]}",
            Remedy.UP(inventory.stack, first="change it there"),
        )
    wanted = datetime.now(UTC) + timedelta(seconds=grace_seconds)
    return Rotation(generation=login.generation, phase="use", ends=min(wanted, max(login.expires.values(), default=wanted)))


def revoke_expired(stack: Stack, report: Report) -> bool:
    """Remove old passwords from the stack's state when no rotation is left to do so. Returns whether there were any.

    The nodes have revoked them already, unless an earlier release has deployed the stack.
    """
    now = datetime.now(UTC)
    rotating = {user for user, rotation in stack.rotations().passwords.items() if rotation.phase != "done"}
    users = [user for user in expired_passwords(stack.access().inventory, now) if user not in rotating]
    if not users:
        return False
    update_stack(stack)
    if left := expired_passwords(stack.access().inventory, now):
        raise CheckFailed(
            f"`pulumi up` of stack {stack} succeeded, but did not revoke the old password of {', '.join(left)}", Remedy.UP(stack)
        )
    report(f"revoked the old password of {', '.join(users)}")
    return True


def new_certificates(rotations: Rotations, inventory: Inventory, base: Path = Path()) -> Rotations:
    """Another certificate for each node, from the same authority. Raises UsageError when the toolkit does not issue them."""
    if inventory.has_bus_certificate:
        return new_authority(0)(rotations, inventory)  # it is its own authority
    folder = _require_certificates(inventory, base)
    if folder and not (folder / CA_KEY).exists():
        raise UsageError(
            f"the certificates of stack {inventory.stack} were issued elsewhere",
            Remedy.UP(inventory.stack, first=f"replace those in {folder}"),
        )
    return rotations.model_copy(update={"certificates": Rotation(generation=int(time.time()), phase="done")})


def new_authority(grace_seconds: float, shortens: bool = False) -> Begin:
    """Another certificate authority, which signs all certificates. Raises UsageError when `up` has not made the present one.

    A rotation that has begun goes on; with `shortens`, its grace period ends after `grace_seconds` at the latest.
    """

    def begin(rotations: Rotations, inventory: Inventory) -> Rotations:
        if folder := _require_certificates(inventory):
            raise UsageError(
                f"the authority of stack {inventory.stack} is your own, in {folder}; "
                f"{guide('tls')} says how to change it step by step"
            )
        if (begun := rotations.ca) and (begun.phase != "done" or inventory.ca.count(PEM_END) > 1):
            if not shortens or begun.phase != "accept":
                return rotations
            shorter = begun.model_copy(update={"grace_seconds": min(begun.grace_seconds, grace_seconds)})
            return rotations.model_copy(update={"ca": shorter.ending_by(datetime.now(UTC) + timedelta(seconds=grace_seconds))})
        grace = 0 if inventory.has_bus_certificate else grace_seconds  # no application has to trust it
        return rotations.model_copy(update={"ca": Rotation(generation=int(time.time()), grace_seconds=grace)})

    return begin


def _require_certificates(inventory: Inventory, base: Path = Path()) -> Path | None:
    """The folder of `tls.ca`, if any, relative to `base`; raises UsageError without TLS."""
    if not (inventory.tls or inventory.has_bus_certificate):
        raise UsageError(f"stack {inventory.stack} has no certificates; `tls: preferred` in its spec makes some")
    return ca_folder(inventory.declared, base)


def all_of(begins: Iterable[Begin]) -> Begin:
    """Several rotations, which go through their phases together; with none, those in the configuration only continue."""

    def begin(rotations: Rotations, inventory: Inventory) -> Rotations:
        for one in begins:
            rotations = one(rotations, inventory)
        return rotations

    return begin


def rotate(stack: Stack, begin: Begin, report: Report, wait: bool = True, waits_for_authority: bool = True) -> Rotations:
    """Begin rotations and carry them out; returns them, unfinished only if not to `wait` for the end of a grace period.

    Without `waits_for_authority` it waits for passwords only, because the grace period of an authority may last for months.
    Each step is reported when it has taken effect. A rotation that was interrupted is continued. Raises Busy while another one
    runs or an update cannot, and whatever `pulumi up` raises; the same call then continues.
    """
    with stack.locks.hold(ROTATION):
        stack.locks.require_none(UPDATE)  # before the configuration changes: the next `up` would begin the rotation unannounced
        stack.locks.require_no_rival(UPDATE)
        rotations = stack.rotations()
        begun = begin(rotations, stack.access().inventory)
        if begun != rotations:
            stack.store_rotations(begun)
        return _continue(stack, rotations, begun, report, lambda left: wait and _is_awaited(left, waits_for_authority))


def _is_awaited(rotations: Rotations, with_authority: bool) -> bool:
    return rotations.unfinished if with_authority else Rotations(passwords=rotations.passwords).unfinished


def _continue(
    stack: Stack, before: Rotations, rotations: Rotations, report: Report, waits: Callable[[Rotations], bool]
) -> Rotations:
    """Carry out the phase in the configuration, then each following one as soon as it is due."""
    told: set[str] = set()
    is_carried_out = is_waiting(rotations, stack.access().inventory) and _is_same_phase(before, rotations)
    update_seconds = 0.0
    while True:
        if not is_carried_out:
            began = time.monotonic()
            _carry_out(stack, rotations)
            update_seconds = time.monotonic() - began
            report(_describe(before, rotations))
        now = datetime.now(UTC)
        for deadline in deadlines(rotations, now):
            if deadline not in told:
                told.add(deadline)
                report(deadline)
        inventory = stack.access().inventory
        password_ends = {user: max(login.expires.values(), default=now) for user, login in inventory.logins.items()}
        following = rotations.advanced(
            now, _latest_switch(inventory, now), password_ends=password_ends, update_seconds=update_seconds
        )
        if following != rotations:
            stack.store_rotations(following)
            is_carried_out = _is_same_phase(rotations, following) and is_waiting(following, inventory)
            before, rotations = rotations, following
        elif waits(rotations):
            is_carried_out = True
            time.sleep(POLL_SECONDS)
        else:
            return rotations


def _latest_switch(inventory: Inventory, now: datetime) -> datetime | None:
    """When a new authority has to sign at the latest, so that a few missed runs do not let the old one expire."""
    term = authority_term(inventory)
    return datetime.fromtimestamp(renewal_time(now.timestamp(), term.expires), UTC) if term else None


def _is_same_phase(one: Rotations, other: Rotations) -> bool:
    """Whether an update does the same for both."""
    return (one.password_phases, one.for_certificates) == (other.password_phases, other.for_certificates)


def _carry_out(stack: Stack, rotations: Rotations) -> None:
    """Update the stack; raises CheckFailed when its outputs do not show the phase afterwards."""
    update_stack(stack)
    logins = stack.access().inventory.logins
    if behind := [user for user, one in rotations.passwords.items() if user in logins and _is_behind(logins[user], one)]:
        raise CheckFailed(
            f"`pulumi up` of stack {stack} succeeded, but did not change the passwords of {', '.join(behind)} as the rotation "
            "asks",
            Remedy.ROTATE(stack, "--if-due", first="check that it runs this stack's program"),
        )


def _is_behind(login: Login, rotation: Rotation) -> bool:
    if login.generation != rotation.generation:
        return login.generation < rotation.generation
    return rotation.phase == "done" and bool(login.also_valid)


def _describe(before: Rotations, after: Rotations) -> str:
    """What an update has done."""
    users: dict[str, list[str]] = {}
    for user, one in after.passwords.items():
        if one.phase != "done" or before.passwords.get(user) != one:
            users.setdefault(one.phase, []).append(user)
    texts = {
        "accept": "servers accept a new password of",
        "use": "the new password is used by",
        "done": "revoked the old password of",
    }
    lines = [f"{texts[phase]} {', '.join(names)}" for phase, names in users.items()]
    if after.certificates != before.certificates:
        lines.append("all nodes have new certificates")
    is_still_waiting = after.ca is not None and after.ca.ends is not None
    if after.ca and not is_still_waiting and (after.ca.phase != "done" or after.ca != before.ca):
        lines.append(
            {
                "accept": "nodes trust a new certificate authority, too",
                "use": "the new authority has issued the certificates of all nodes",
                "done": "only the new authority is trusted",
            }[after.ca.phase]
        )
    return "; ".join(lines) or "an interrupted rotation is finished"
