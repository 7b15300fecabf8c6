"""The `users` of a spec: names, and ACL rules against the commands of the declared engine version."""

import re
from collections.abc import Iterator, Mapping

from topologies.spec.acl_syntax import SENTINEL_CHANNEL, Rights, allowed_commands, may_publish, read_rules
from topologies.spec.app_commands import EXPOSES
from topologies.spec.field_paths import listed, near
from topologies.spec.fields.stack import Spec
from topologies.spec.problems import HIDDEN, NO_VALUE, SpecFinding, refuse, warn
from topologies.spec.server_commands import known_commands
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER, SERVICE_USERS

USER_NAME = re.compile(r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$")
EXAMPLE = 'write for example "~report:* +@read +@connection"'
_QUOTES = re.compile(r"[\x00-\x08\x0e-\x1f\x7f\"'\\]")
_LOGIN = re.compile(r"(?:^|[\s(])(?:on|off|reset|nopass|resetpass|[><#!]\S*)(?=$|[\s)])", re.IGNORECASE)
_FINDS_SHARDS = frozenset({"cluster|slots", "cluster|shards", "cluster|nodes"})


def users(spec: Spec) -> Iterator[SpecFinding]:
    for name, rules in spec.users.items():
        if name == APPLICATION_USER:
            remedy = "choose another name, or give it more rights with app_commands"
            yield refuse(f"users.{name}", NO_VALUE, "is a user that every stack has", remedy)
        elif name in (*SERVICE_USERS, DEFAULT_USER):
            yield refuse(f"users.{name}", NO_VALUE, "is a user that every stack has", "choose another name")
        elif not USER_NAME.fullmatch(name):
            yield refuse("users", name, "which cannot be the name of a user", "use letters, digits, dots and hyphens")
        else:
            yield from _rules(spec, f"users.{name}", rules)


def app_commands(spec: Spec) -> Iterator[SpecFinding]:
    for command in spec.app_commands:
        if command not in EXPOSES:
            subcommands = [name for name in EXPOSES if name.startswith(f"{command} ")]
            remedy = f"use {listed(subcommands or EXPOSES)}; app needs no entry for ordinary commands"
            yield refuse("app_commands", command, f"which cannot be added to the rights of {APPLICATION_USER}", remedy)


def passwords(spec: Spec) -> Iterator[SpecFinding]:
    for name in spec.passwords:
        if name in SERVICE_USERS:
            yield refuse(f"passwords.{name}", NO_VALUE, "is for a user of the toolkit, whose password is generated", "remove it")
        elif name == DEFAULT_USER:
            remedy = f"name the password for {APPLICATION_USER}, and set password_only_login: true"
            yield refuse(f"passwords.{name}", NO_VALUE, f"is for a user that shares the password of {APPLICATION_USER}", remedy)
        elif name not in (APPLICATION_USER, *spec.users):
            remedy = f"use {listed((APPLICATION_USER, *spec.users))}, or add the user to `users`"
            yield refuse(f"passwords.{name}", NO_VALUE, "is not for a user of this stack", remedy, "users")


def _rules(spec: Spec, path: str, rules: str) -> Iterator[SpecFinding]:
    if _LOGIN.search(rules):
        reason = "but says who can log in, and every user gets a generated password"
        yield refuse(path, HIDDEN, reason, "leave out on, off, reset, nopass and passwords")
        return
    if _QUOTES.search(rules):
        yield refuse(path, rules, "but ACL rules cannot hold quotes, backslashes or control characters", EXAMPLE)
        return
    try:
        rights = read_rules(rules)
    except ValueError as error:
        yield refuse(path, rules, f"but {error}", EXAMPLE)
        return
    known = known_commands(spec.engine, [rule[1:] for one in rights for rule in one.commands])
    wrong = [problem for one in rights for problem in _unknown_words(one, known, spec.engine.title)]
    for reason, remedy in wrong:
        yield refuse(path, rules, reason, remedy, "engine.name", "engine.version")
    if known and not wrong:
        yield from _doubts(spec, path, rights, known)
    if spec.topology == "sentinel" and not wrong and _may_publish_to_sentinels(spec, rules, rights):
        reason = f"so this user may publish on {SENTINEL_CHANNEL}, and make the sentinels follow any server"
        yield warn(path, rules, reason, "name its channels, for example &events:*, or add -publish", "topology")


def _may_publish_to_sentinels(spec: Spec, rules: str, rights: tuple[Rights, ...]) -> bool:
    if spec.parameters.get("acl-pubsub-default") == "allchannels" and "resetchannels" not in rules.lower():
        rights = tuple(one.with_rule("allchannels") for one in rights)
    return any(may_publish(one, SENTINEL_CHANNEL) for one in rights)


def _unknown_words(rights: Rights, known: Mapping[str, frozenset[str]], engine: str) -> Iterator[tuple[str, str]]:
    """Words that the server would refuse. Where its commands are not on record, the server itself is asked before any change."""
    for word in sorted(rights.others):
        if not word.lower().startswith("db="):
            yield f"but {word} is not an ACL rule", EXAMPLE
    if not known:
        return
    commands = {name for names in known.values() for name in names}
    commands |= {name.partition("|")[0] for name in commands}
    for rule in rights.commands:
        name = rule[1:]
        if name.startswith("@"):
            found, others, kind = name[1:] in (*known, "all"), [f"@{category}" for category in known], "category"
        else:
            # `+select|0` allows a command with this first argument only.
            found, others, kind = name in commands or _first_argument(name, commands), sorted(commands), "command"
        if not found:
            meant = near(name, others)
            yield f"but {engine} has no {kind} {name}", f"did you mean {rule[0]}{meant}?" if meant else "remove it"


def _first_argument(name: str, commands: set[str]) -> bool:
    command, _, argument = name.partition("|")
    return bool(argument) and command in commands and not any(other.startswith(f"{command}|") for other in commands)


def _doubts(spec: Spec, path: str, rights: tuple[Rights, ...], known: Mapping[str, frozenset[str]]) -> Iterator[SpecFinding]:
    allowed = frozenset().union(*(allowed_commands(one.commands, known) for one in rights))
    keys = frozenset().union(*(one.keys for one in rights))
    rules = spec.users[path.partition(".")[2]]
    if not allowed:
        yield warn(path, rules, "so this user may run no command", "add for example +@read +@connection")
    elif spec.topology == "cluster" and not allowed & _FINDS_SHARDS:
        yield warn(path, rules, "so cluster clients cannot find the shards", "add +cluster|slots +cluster|shards", "topology")
    if "flushdb" in allowed and keys and "~*" not in keys:
        yield warn(path, rules, "but FLUSHDB deletes all keys, whatever the key patterns say", "add -flushdb -flushall")


def passwordless_login(spec: Spec) -> Iterator[SpecFinding]:
    """Nobody outside the Docker host may reach a stack that asks for no password."""
    if not spec.passwordless_login:
        return
    path, remedy = "passwordless_login", "remove it, and give applications a password with password_only_login: true"
    if spec.hosts:
        yield refuse(path, True, "but with `hosts`, other machines reach the nodes", remedy, "hosts")
    elif spec.standby_of:
        yield refuse(path, True, "but a standby must talk to another site", remedy, "standby_of")
    elif not spec.network.address.startswith("127."):
        yield refuse(path, True, f"but other machines reach the ports on {spec.network.address}", remedy, "network.address")
    elif spec.password_only_login:
        reason = "but a server that asks for no password rejects a password without a user name"
        yield refuse(path, True, reason, "remove it, or password_only_login", "password_only_login")
