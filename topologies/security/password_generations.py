"""The passwords of a stack's users through a rotation, as the state of the stack keeps them. Pure, except for new passwords."""

import hashlib
import secrets
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from topologies.security.rotation_phases import Generations, next_generations

PASSWORD_BYTES = 32


def password_hash(password: str) -> str:
    """As servers keep it. Nobody finds 256 random bits from their hash, so it is no secret."""
    return hashlib.sha256(password.encode()).hexdigest()


def credentials(users: Sequence[str], rotation: Mapping[str, Any], known: Mapping[str, Any]) -> dict[str, Any]:
    """The passwords in use by user, all valid ones by generation (both secret), and what may be known of them (`logins`).

    `known` is what this function returned for the last update; releases without rotation returned `passwords` alone.
    """
    valid, logins = {}, {}
    passwords = {}
    for user in users:
        before = _valid(known, user)
        if not before:
            number = rotation[user]["generation"] if user in rotation else 1
            after, generations = {int(number): _new_password()}, Generations(frozenset({int(number)}), int(number))
        else:
            generations = _next(known, user, rotation)
            after = {number: before.get(number) or _new_password() for number in sorted(generations.valid)}
        passwords[user] = after[generations.in_use]
        valid[user] = {str(number): password for number, password in after.items()}
        logins[user] = _login(after, generations.in_use, before, known.get("logins", {}).get(user, {}))
    return {"passwords": passwords, "valid": valid, "logins": logins}


def is_current(users: Sequence[str], rotation: Mapping[str, Any], known: Mapping[str, Any]) -> bool:
    """Whether `credentials` would change nothing.

    An output that a release without rotation did not store has to be added: each preview would take it for unknown, and whatever
    uses it for changed.
    """
    is_complete = known.get("logins") is not None and sorted(users) == sorted(known["passwords"])
    return is_complete and all(_next(known, user, rotation) == _generations(known, user) for user in users)


def _new_password() -> str:
    return secrets.token_hex(PASSWORD_BYTES)


def _valid(known: Mapping[str, Any], user: str) -> dict[int, str]:
    """Valid passwords by generation; the only one of an earlier release is the first."""
    if user not in known.get("passwords", {}):
        return {}
    found = (known.get("valid") or {}).get(user) or {"1": known["passwords"][user]}
    return {int(number): password for number, password in found.items()}


def _generations(known: Mapping[str, Any], user: str) -> Generations:
    valid = _valid(known, user)
    return Generations(frozenset(valid), next(number for number, one in valid.items() if one == known["passwords"][user]))


def _next(known: Mapping[str, Any], user: str, rotation: Mapping[str, Any]) -> Generations:
    return next_generations(_generations(known, user), rotation.get(user))


def _login(after: Mapping[int, str], in_use: int, before: Mapping[int, str], known: Mapping[str, Any]) -> dict[str, Any]:
    newest = max(after)
    retired = [password_hash(password) for number, password in before.items() if number not in after]
    is_new = newest not in before
    return {
        "generation": newest,
        "issued": datetime.now(UTC).isoformat(timespec="seconds") if is_new else known.get("issued", ""),
        "also_valid": [password_hash(password) for number, password in after.items() if number != in_use],
        "retired": retired or ([] if is_new else known.get("retired", [])),
    }
