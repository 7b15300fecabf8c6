"""How far a rotation is, from the phases in the configuration and from what is still valid; and when one is necessary. Pure."""

from collections.abc import Iterator
from datetime import datetime

from topologies.operations.rotation.authority import authority_term
from topologies.remedies import Remedy, guide
from topologies.security.rotation_phases import Rotations
from topologies.servers.tls_handshake import PEM_END
from topologies.stack.inventory import Inventory
from topologies.util.dates import day


def is_unfinished(rotations: Rotations, inventory: Inventory) -> bool:
    """Whether a phase is left, or the last one is in the configuration, but was never carried out."""
    return rotations.unfinished or _lacks_last_update(rotations, inventory)


def is_waiting(rotations: Rotations, inventory: Inventory) -> bool:
    """Whether all that is left is the end of a grace period."""
    return rotations.waiting and not (_lacks_last_update(rotations, inventory) or _lacks_deadline(rotations, inventory))


def _lacks_deadline(rotations: Rotations, inventory: Inventory) -> bool:
    """Whether the nodes would accept an old password for longer than its rotation says."""
    for user, rotation in rotations.passwords.items():
        login = inventory.logins.get(user)
        if rotation.ends is None or login is None or not login.also_valid or login.generation != rotation.generation:
            continue
        if not login.expires or max(login.expires.values()) > rotation.ends:
            return True
    return False


def _lacks_last_update(rotations: Rotations, inventory: Inventory) -> bool:
    old_password = any(
        login.generation == rotations.passwords[user].generation if login.expires else login.also_valid
        for user, login in inventory.logins.items()
        if user in rotations.passwords and rotations.passwords[user].phase == "done"
    )
    has_two_authorities = not inventory.declared.tls.ca and inventory.ca.count(PEM_END) > 1
    return old_password or (rotations.ca is not None and rotations.ca.phase == "done" and has_two_authorities)


def describe(rotations: Rotations, inventory: Inventory, now: datetime) -> Iterator[str]:
    """Until when applications have to take the new `connection`, and whether somebody has to continue the rotation."""
    yield from _own_deadlines(rotations, inventory, now)
    if not is_unfinished(rotations, inventory):
        return
    yield from deadlines(rotations, now)
    if not is_waiting(rotations, inventory) or (rotations.ends and rotations.ends <= now):
        command = Remedy.ROTATE(inventory.stack, "--if-due").command()
        yield f"a rotation is not finished; unless one is running, continue it: `{command}`"


def expired_passwords(inventory: Inventory, now: datetime) -> list[str]:
    """The users with an old password whose grace period has ended, and that is still in the stack's state."""
    return [user for user, login in inventory.logins.items() if any(moment <= now for moment in login.expires.values())]


def _own_deadlines(rotations: Rotations, inventory: Inventory, now: datetime) -> Iterator[str]:
    """The running grace periods that no rotation knows of."""
    for user, login in inventory.logins.items():
        rotation = rotations.passwords.get(user)
        ends = max(login.expires.values(), default=now)
        if ends > now and not (rotation and rotation.ends):
            yield f"the old password of {user} is valid until {_time(ends)}"


def deadlines(rotations: Rotations, now: datetime) -> Iterator[str]:
    """The ends of the grace periods that are running."""
    ends = {user: one.ends for user, one in rotations.passwords.items() if one.ends and one.ends > now}
    for moment in sorted(set(ends.values())):
        users = ", ".join(user for user, own in ends.items() if own == moment)
        yield f"old passwords are valid until {_time(moment)}: {users}"
    if (ca := rotations.ca) and ca.ends and ca.ends > now:
        yield f"a new certificate authority signs from {_time(ca.ends)} on; applications need the new `connection` by then"


def authority_warning(inventory: Inventory, now: datetime) -> str | None:
    """The authority that signs ends within months, and has no successor yet. No certificate can be renewed beyond its end."""
    term = authority_term(inventory)
    if term is None or term.has_successor or now.timestamp() < term.notice:
        return None
    how = (
        f"{guide('tls')} says how to replace it"
        if inventory.declared.tls.ca
        else f"`{Remedy.ROTATE(inventory.stack, '--if-due').command()}` begins to replace it"
    )
    verb = "expires" if now.timestamp() < term.expires else "expired"
    return f"the certificate authority {verb} on {day(term.expires)}, and all certificates with it; {how}"


def _time(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M:%S} UTC"
