"""When the old passwords of a user end. Pure."""

from datetime import datetime

from topologies.stack.inventory import Login


def deadlines_of(login: Login) -> dict[str, datetime]:
    """By entry of `also_valid`, the end of its grace period. A new password that is not in use yet has none."""
    found = {}
    for entry in login.also_valid:
        generation = entry.rpartition(":")[0]  # a generated password has none here, and at most one predecessor
        deadline = login.expires.get(generation) if generation else max(login.expires.values(), default=None)
        if deadline is not None:
            found[entry] = deadline
    return found


def as_of(login: Login, now: datetime) -> Login:
    """The login as nodes have it at this moment. They revoke a password at its deadline, and no update records that."""
    ended = {entry for entry, deadline in deadlines_of(login).items() if deadline <= now}
    return login.model_copy(update={"also_valid": login.also_valid - ended, "retired": login.retired | ended})
