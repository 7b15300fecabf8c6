"""The passwords of a stack's users through a rotation, as Pulumi's state keeps them.

A generated password changes when `rotate` asks for the next generation. An own password, one that the spec names a source for,
changes when `up` reads another one. An old password stays valid until its grace period ends.
"""

import json
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from topologies.errors import InvalidInput
from topologies.security.generations import Generations, next_generations
from topologies.security.password_hashes import KEY_USER, masked_hash, server_hashes, with_other_key
from topologies.security.password_hashes import password_hash as password_hash  # noqa: PLC0414 - for importers of this module

PASSWORD_BYTES = 32


@dataclass(frozen=True)
class OwnPasswords:
    """The `users` whose passwords are never generated, and the passwords that this update has read (`given`).

    `unannounced` has, by user, the old generations whose grace period an update began without reaching the servers. Applications
    could not change to the new password, so that period begins again.
    """

    users: Sequence[str] = ()
    given: Mapping[str, str] = field(default_factory=dict, repr=False)
    grace_seconds: float = 0.0
    unannounced: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "OwnPasswords":
        """From the inputs of the resource `Credentials`: `own`, and `given` as secret JSON."""
        return cls(**(inputs.get("own") or {}), given=json.loads(inputs.get("given") or "{}"))


ALL_GENERATED = OwnPasswords()


@dataclass(frozen=True)
class _Passwords:
    """The valid passwords of one user by generation, and the end of the grace period of those that were replaced."""

    valid: Mapping[int, str] = field(repr=False)
    in_use: int
    expires: Mapping[int, datetime] = field(default_factory=dict)


def credentials(
    users: Sequence[str], rotation: Mapping[str, Any], known: Mapping[str, Any], own: OwnPasswords = ALL_GENERATED
) -> dict[str, Any]:
    """The passwords in use by user, all valid ones by generation (both secret), and their non-secret metadata (`logins`).

    `known` is what this function returned for the last update.
    Raises InvalidInput for an own password that is neither known nor given.
    """
    now = datetime.now(UTC)
    after = {user: _next(user, _known(known, user), rotation.get(user), own, now) for user in users}
    passwords = {user: one.valid[one.in_use] for user, one in after.items()}
    return {
        "passwords": passwords,
        "valid": {user: {str(number): password for number, password in one.valid.items()} for user, one in after.items()},
        "logins": {user: _login(user, one, known, user in own.users, passwords.get(KEY_USER, "")) for user, one in after.items()},
    }


def is_current(
    users: Sequence[str], rotation: Mapping[str, Any], known: Mapping[str, Any], own: OwnPasswords = ALL_GENERATED
) -> bool:
    """Whether `credentials` would change nothing.

    Releases without rotation stored no `logins`. They have to be added, or each preview would take them for unknown, and all
    that uses them for changed.
    """
    if known.get("logins") is None or sorted(users) != sorted(known["passwords"]):
        return False
    now = datetime.now(UTC)
    return all(_next(user, _known(known, user), rotation.get(user), own, now) == _known(known, user) for user in users)


def outputs_for(inputs: Mapping[str, Any], known: Mapping[str, Any]) -> dict[str, Any]:
    """The outputs of the resource `Credentials`."""
    users, rotation = inputs["users"], inputs.get("rotation") or {}
    return {"users": users, "rotation": rotation, **credentials(users, rotation, known, OwnPasswords.of(inputs))}


def has_changed(inputs: Mapping[str, Any], known: Mapping[str, Any]) -> bool:
    """Whether the resource `Credentials` needs an update. A preview may not know an `Output` yet."""
    if not isinstance(inputs.get("given", ""), str):
        return True
    return not is_current(inputs["users"], inputs.get("rotation") or {}, known, OwnPasswords.of(inputs))


def with_server_hashes(logins: Mapping[str, Any] | None, passwords: Mapping[str, str]) -> dict[str, Any]:
    """`logins` for the ACL files, which need the hashes as servers know them."""
    return {
        user: {**login, "also_valid": server_hashes(login["also_valid"], user, passwords[KEY_USER])}
        for user, login in (logins or {}).items()
    }


def _known(known: Mapping[str, Any], user: str) -> _Passwords | None:
    """The passwords of a user after the last update."""
    if user not in known.get("passwords", {}):
        return None
    in_use = known["passwords"][user]
    valid = {int(number): one for number, one in known["valid"][user].items()}
    expires = (known.get("logins") or {}).get(user, {}).get("expires", {})
    return _Passwords(
        valid,
        next(number for number, password in valid.items() if password == in_use),
        {int(number): datetime.fromisoformat(moment) for number, moment in expires.items()},
    )


def _next(user: str, before: _Passwords | None, wanted: Mapping[str, Any] | None, own: OwnPasswords, now: datetime) -> _Passwords:
    """The passwords of a user after this update. `wanted` is the instruction of a rotation."""
    ordered, given = int(wanted["generation"]) if wanted else 1, own.given.get(user)
    if before is None:
        if user in own.users and given is None:
            raise InvalidInput(f"user {user} has no password yet, and only `up` reads the one that the spec names")
        return _Passwords({ordered: given or _new_password()}, ordered)
    rotating = wanted if wanted and wanted["phase"] == "use" else {}
    grace_seconds = own.grace_seconds if user in own.users else rotating.get("grace_seconds", own.grace_seconds)
    ends = (now + timedelta(seconds=grace_seconds)).replace(microsecond=0)
    again = {number: ends for number in before.expires if str(number) in own.unannounced.get(user, ())}
    after = replace(before, expires={**before.expires, **again})
    newest = max(ordered, *before.valid)
    if given is not None and (given, newest) != (before.valid[before.in_use], before.in_use):  # it also overtakes a rotation
        after = _replaced(after, given, newest + 1, ends)
    elif user not in own.users or ordered == before.in_use:  # a rotation may end the grace period of an own password early
        after = _rotated(after, wanted)
        if rotating and after.in_use == ordered == max(after.valid):
            after = _with_deadlines(after, ends, rotating.get("ends"))
    expired = {number for number, moment in after.expires.items() if moment <= now and number != after.in_use}
    valid = {number: password for number, password in after.valid.items() if number not in expired}
    return _Passwords(valid, after.in_use, {number: moment for number, moment in after.expires.items() if number in valid})


def _replaced(before: _Passwords, password: str, generation: int, ends: datetime) -> _Passwords:
    """With another own password in use. A password that was replaced earlier keeps its own end."""
    old = {number: other for number, other in before.valid.items() if other != password}
    return _Passwords({**old, generation: password}, generation, {number: before.expires.get(number, ends) for number in old})


def _rotated(before: _Passwords, wanted: Mapping[str, Any] | None) -> _Passwords:
    generations = next_generations(Generations(frozenset(before.valid), before.in_use), wanted)
    valid = {number: before.valid.get(number) or _new_password() for number in sorted(generations.valid)}
    return _Passwords(valid, generations.in_use, before.expires)


def _with_deadlines(passwords: _Passwords, ends: datetime, latest: str | None) -> _Passwords:
    """Old passwords without a deadline get `ends`. `latest` is the one that the rotation has named, if it has."""
    expires = {number: passwords.expires.get(number, ends) for number in passwords.valid if number != passwords.in_use}
    if latest:
        limit = datetime.fromisoformat(latest).replace(microsecond=0)
        expires = {number: min(moment, limit) for number, moment in expires.items()}
    return replace(passwords, expires=expires)


def _new_password() -> str:
    return secrets.token_hex(PASSWORD_BYTES)


def _login(user: str, after: _Passwords, known: Mapping[str, Any], is_own: bool, key: str) -> dict[str, Any]:
    """One entry of `logins`; `Login` in `stack/inventory.py` explains it."""
    before, login = _known(known, user), (known.get("logins") or {}).get(user, {})
    former, is_masked = before.valid if before else {}, is_own or login.get("masked", False)

    def listed(generation: int, password: str) -> str:
        return masked_hash(password, user, generation, key) if is_masked else password_hash(password)

    is_new = max(after.valid) not in former
    retired = [listed(number, password) for number, password in former.items() if password not in after.valid.values()]
    if not retired and not is_new:
        retired = with_other_key(login.get("retired", []), user, known["passwords"].get(KEY_USER, ""), key)
    expires = {str(number): moment.isoformat() for number, moment in after.expires.items()}
    return {
        "generation": max(after.valid),
        "issued": datetime.now(UTC).isoformat(timespec="seconds") if is_new else login.get("issued", ""),
        "also_valid": [listed(number, password) for number, password in sorted(after.valid.items()) if number != after.in_use],
        "retired": retired,
        **({"expires": expires} if expires else {}),
        **({"masked": True} if is_masked else {}),  # it stays: the last own password outlives its entry in the spec
    }
