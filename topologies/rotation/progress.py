"""How far a rotation is, from the phases in the configuration and from what is still valid; and when one is necessary. Pure."""

from collections.abc import Iterator
from datetime import datetime

from topologies.health.certificates import day
from topologies.security.certificate_lifetimes import renewal_time
from topologies.security.rotation_phases import Rotations
from topologies.servers.tls_handshake import PEM_END
from topologies.stack.inventory import Inventory


def is_unfinished(rotations: Rotations, inventory: Inventory) -> bool:
    """Whether a phase is left, or the last one is in the configuration, but was never carried out."""
    old_password = any(
        login.generation == rotations.passwords[user].generation if login.expires else login.also_valid
        for user, login in inventory.logins.items()
        if user in rotations.passwords
    )
    old_authority = rotations.ca is not None and not inventory.declared.tls.ca and inventory.ca.count(PEM_END) > 1
    return rotations.unfinished or old_password or old_authority


def describe(rotations: Rotations, inventory: Inventory, now: datetime) -> Iterator[str]:
    """Until when applications have to take the new `connection`, and whether somebody has to continue the rotation."""
    yield from _own_deadlines(inventory, now)
    if not is_unfinished(rotations, inventory):
        return
    yield from deadlines(rotations, now)
    if not rotations.waiting or (rotations.ends and rotations.ends <= now):
        command = f"redis-topologies rotate --stack {inventory.stack} --if-due"
        yield f"a rotation is not finished; unless one is running, continue it: `{command}`"


def expired_passwords(inventory: Inventory, now: datetime) -> list[str]:
    """The users with an old password that an own password has replaced, and that the next update revokes."""
    return [user for user, login in inventory.logins.items() if any(moment <= now for moment in login.expires.values())]


def _own_deadlines(inventory: Inventory, now: datetime) -> Iterator[str]:
    expired = expired_passwords(inventory, now)
    for user, login in inventory.logins.items():
        if user in expired:
            command = f"redis-topologies rotate --stack {inventory.stack} --if-due"
            yield f"an old password of {user} is still valid after its grace period; `{command}` revokes it"
        elif login.expires:
            yield f"the old password of {user} is valid until {_time(max(login.expires.values()))}"


def deadlines(rotations: Rotations, now: datetime) -> Iterator[str]:
    """The ends of the grace periods that are running."""
    ends = {user: one.ends for user, one in rotations.passwords.items() if one.ends and one.ends > now}
    for moment in sorted(set(ends.values())):
        users = ", ".join(user for user, own in ends.items() if own == moment)
        yield f"old passwords are valid until {_time(moment)}: {users}"
    if (ca := rotations.ca) and ca.ends and ca.ends > now:
        yield f"a new certificate authority signs from {_time(ca.ends)} on; applications need the new `connection` by then"


def authority_warning(inventory: Inventory, now: datetime) -> str | None:
    """The authority that signs expires soon. `up` cannot renew certificates beyond that."""
    if not inventory.ca:
        return None
    from topologies.security.certificate_authority import load  # noqa: PLC0415 - slow, and not every stack has TLS

    authority = load(inventory.ca)
    begins, expires = authority.not_valid_before_utc.timestamp(), authority.not_valid_after_utc.timestamp()
    if now.timestamp() < renewal_time(begins, expires):
        return None
    is_from_folder = inventory.declared.tls.ca
    how = (
        "docs/guide/tls.md#change-the-authority" if is_from_folder else f"`redis-topologies rotate --stack {inventory.stack} ca`"
    )
    return f"the certificate authority expires on {day(expires)}, and all certificates with it; replace it before: {how}"


def _time(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M:%S} UTC"
