"""Lets applications log in to the new stack as they do at the source. Pure."""

from collections.abc import Iterator, Mapping
from typing import Any

from topologies.errors import UsageError
from topologies.migration.source_server import Login
from topologies.remedies import guide
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER
from topologies.stack.inventory import Access


def user_in_stack(login: Login, spec: Mapping[str, Any]) -> str | None:
    """The user of the stack that can take over this login, if any. `app` takes over a login without a user name."""
    user = APPLICATION_USER if login.user in ("", DEFAULT_USER) else login.user
    return user if login.password and user in (APPLICATION_USER, *spec.get("users", ())) else None


def with_same_password(spec: Mapping[str, Any], login: Login, source: Mapping[str, str]) -> dict[str, Any]:
    """The spec with the password of `login`, which `up` reads from `source`. Raises UsageError if no user can have it."""
    if not (user := user_in_stack(login, spec)):
        reason = f"the stack has no user {login.user} for applications" if login.password else "this login has no password"
        raise UsageError(f"--keep-password is not possible: {reason}; log in to the source as your applications do")
    without_name = {} if user == login.user else {"password_only_login": True}
    return {**spec, **without_name, "passwords": {user: dict(source)}}


def password_notes(spec: Mapping[str, Any], login: Login) -> Iterator[str]:
    """Which passwords change with the move, and how to keep them."""
    kept, user = spec.get("passwords", {}), user_in_stack(login, spec)
    if not login.password and not spec.get("passwordless_login"):
        yield "applications will need a password. To go on without one, add `passwordless_login: true` to the spec"
    if user and user not in kept:
        without_name = "" if user == login.user else " and `password_only_login: true`"
        how = f"add `passwords: {{{user}: {{file: PATH}}}}`{without_name} to the spec"
        yield f"applications will need a new password. To keep that of this login, {how}; --keep-password does so in a new spec"
    if others := [name for name in spec.get("users", ()) if name not in (*kept, user)]:
        yield (
            f"these users get new passwords, because the source shows only hashes: {', '.join(others)}. To keep theirs, name "
            f"them in `passwords` ({guide('passwords')})"
        )


def accepts_login_of(access: Access, login: Login) -> bool:
    inventory = access.inventory
    if not login.password:
        return inventory.has_passwordless_login
    user = user_in_stack(login, inventory.spec)
    if user is None or access.credentials.password(user) != login.password:
        return False
    return user == login.user or inventory.has_password_only_login
