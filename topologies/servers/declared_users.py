"""Compares the users of a running server with those that are declared, and restores them."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from topologies.errors import CheckFailed, Unreachable
from topologies.security.password_hashes import KEY_USER, server_hashes
from topologies.servers.acl_users import (
    MAY_NOT_WRITE,
    User,
    declared_user,
    live_user,
    may_stay_connected,
    only_rotated,
    user_problems,
)
from topologies.servers.closed_for_restore import closed_for, users_while_closed
from topologies.servers.node_connections import Command, Link, title_of
from topologies.servers.replies import Reply, info_fields, items, text
from topologies.servers.server_connection import Refused, Server
from topologies.servers.write_ban import forget_write_ban, ways_out_of_ban
from topologies.spec.acl_syntax import Categories, with_named_channels
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER, SERVICE_USERS
from topologies.stack.consent import has_consent
from topologies.stack.inventory import Access, Login, NodeEntry
from topologies.stack.old_passwords import as_of


def users_for(node: NodeEntry, access: Access, is_closed: bool) -> dict[str, User]:
    """The users that a server should have, by name; no applications while it is closed for a restore."""
    rules = access.inventory.users.get("sentinel" if node.is_sentinel else "data", {})
    also_valid = {user: _hashes(login.also_valid, user, access) for user, login in _logins(access).items()}
    declared = {
        user: declared_user(access.credentials.password(user), words, also_valid.get(user, ())) for user, words in rules.items()
    }
    if access.inventory.has_password_only_login:
        declared[DEFAULT_USER] = declared[APPLICATION_USER]
    if access.inventory.has_passwordless_login:
        declared[DEFAULT_USER] = replace(declared[APPLICATION_USER], passwords=frozenset(), needs_no_password=True)
    return users_while_closed(declared) if is_closed else declared


def _logins(access: Access) -> dict[str, Login]:
    now = datetime.now(UTC)
    return {user: as_of(login, now) for user, login in access.inventory.logins.items()}


def _hashes(listed: frozenset[str], user: str, access: Access) -> list[str]:
    return server_hashes(listed, user, access.credentials.password(KEY_USER))


def _present_users_for(link: Link, access: Access) -> dict[str, User]:
    """The users that a server should have now."""
    is_closed = not link.node.is_sentinel and closed_for(title_of(link)) is not None
    return users_for(link.node, access, is_closed)


def users_of(link: Link, access: Access) -> dict[str, str]:
    """By user, how the users of a server differ from those that it should have; nothing where the inventory has no rules."""
    wanted = _present_users_for(link, access)
    return user_problems(wanted, live_users(link), command_categories(link)) if wanted else {}


def restore_users(link: Link, access: Access) -> dict[str, str]:
    """Give a server the users that it should have; returns by user what was wrong."""
    problems, commands = user_changes(link, access, _present_users_for(link, access))
    if problems:
        link.ensure_ours()
        if MAY_NOT_WRITE in problems.get("admin", "") and not link.node.is_sentinel:
            _lift_write_ban(link, access.inventory.stack)
        for reply in link.try_all(commands):
            if isinstance(reply, Refused):
                raise CheckFailed(f"{link.node.name} does not take the declared users: {reply}")
    return problems


def _lift_write_ban(link: Link, stack: str) -> None:
    """Raises CheckFailed without consent, because the other stack would never get what applications write here."""
    if not has_consent(stack):
        reason = f"users may not write to {link.node.name}, as after a migration from this stack to another one"
        raise CheckFailed(reason, *ways_out_of_ban(stack, [title_of(link)]))
    forget_write_ban(link.ask)


def user_changes(link: Link, access: Access, wanted: Mapping[str, User]) -> tuple[dict[str, str], list[Command]]:
    """By user what differs from the `wanted` ones, and the commands that change it. Nothing is changed yet.

    User by user, because ACL LOAD would let applications into a server that is closed for a restore. Connections of changed users
    are closed, unless they `may_stay_connected`, or a rotation changes the passwords: the node closes those
    itself (topologies/node/revocation.sh).

    Raises Unreachable while the server needs `default` as it is.
    """
    if not wanted:
        return {}, []
    live, categories = live_users(link), command_categories(link)
    problems = user_problems(wanted, live, categories)
    default = wanted.get(DEFAULT_USER)
    # Also when it is off already: the start script of a node that has just loaded its data may be about to turn it on.
    locking = [["ACL", "SETUSER", DEFAULT_USER, "off"], _kill(DEFAULT_USER)] if default and not default.enabled else []
    if not problems:
        return {}, list(locking)
    if DEFAULT_USER in problems and _is_replaying(link):
        raise Unreachable(f"{link.node.name} is loading its data, which needs the user {DEFAULT_USER} as it is")
    retired = {user: _hashes(login.retired, user, access) for user, login in _logins(access).items()}
    if APPLICATION_USER in retired:
        retired[DEFAULT_USER] = retired[APPLICATION_USER]
    rotated = {
        name
        for name in problems
        if name in wanted and name in live and name in retired
        if only_rotated(live[name], wanted[name], retired[name], categories)
    }
    commands: list[Command] = [_rotate(name, live[name], wanted[name]) for name in rotated]
    others = [name for name in problems if name not in rotated]
    commands += [
        ["ACL", "DELUSER", name] if name not in wanted and name != DEFAULT_USER else _set_user(name, wanted.get(name, User()))
        for name in others
    ]
    kills = [_kill(name) for name in _to_disconnect(others, wanted, live, categories)]
    return problems, [*commands, *(kill for kill in kills if kill not in locking), *locking]


def _to_disconnect(changed: list[str], wanted: Mapping[str, User], live: Mapping[str, User], categories: Categories) -> list[str]:
    """The users whose connections are closed after those in `changed` were set.

    Connections whose login was refused count as those of `default`, and a sentinel keeps such a one and pings in vain. But so do
    those about to log in, and applications that use a password alone: they are spared unless the toolkit's own users changed.
    """
    known = [name for name in changed if name in wanted and name in live and (name != DEFAULT_USER or live[name].enabled)]
    names = [name for name in known if not may_stay_connected(live[name], wanted[name], categories)]
    has_refused = any(name in SERVICE_USERS or DEFAULT_USER not in wanted for name in changed)
    return [*names, DEFAULT_USER] if has_refused else names


def _kill(user: str) -> list[str]:
    return ["CLIENT", "KILL", "USER", user]


def _is_replaying(link: Link) -> bool:
    """Whether a server loads its own files. It replays them as `default`, and would skip what that user may not do."""
    info = info_fields(text(link.ask("INFO")))
    return info.get("loading") == "1" and info.get("master_sync_in_progress") != "1"


def _set_user(name: str, user: User) -> list[str]:
    logins = ["nopass"] if user.needs_no_password else [f"#{digest}" for digest in user.passwords]
    rules = with_named_channels(" ".join(user.rules)).split()
    return ["ACL", "SETUSER", name, "reset", "on" if user.enabled else "off", *logins, *rules]


def _rotate(name: str, live: User, wanted: User) -> list[str]:
    """Add and remove passwords in one step, and leave everything else of the user alone."""
    new, old = sorted(wanted.passwords - live.passwords), sorted(live.passwords - wanted.passwords)
    return ["ACL", "SETUSER", name, *(f"#{one}" for one in new), *(f"!{one}" for one in old)]


def live_users(link: Server) -> dict[str, User]:
    return dict(live_user(text(line)) for line in items(link.ask("ACL", "LIST")))


def command_categories(link: Server) -> Categories:
    """`all` is asked for too, because the commands of a module need not be in any category."""
    names = [text(name) for name in items(link.ask("ACL", "CAT"))]
    replies: list[Reply | Refused] = link.try_all([*(["ACL", "CAT", name] for name in names), ["COMMAND", "LIST"]])
    return {
        name: frozenset(text(command).lower() for command in items(reply))
        for name, reply in zip((*names, "all"), replies, strict=True)
        if not isinstance(reply, Refused)
    }
