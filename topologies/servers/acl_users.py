"""Users of a server as ACL LIST shows them, compared with declared ones. Pure.

Each server version shows the same rules in another form. So both sides are expanded to the set of commands that they allow, with
the categories of that very server.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import zip_longest

from topologies.security.password_generations import password_hash
from topologies.spec.acl_syntax import Categories, Rights, allowed_commands, read_rules
from topologies.spec.user_names import DEFAULT_USER

MAY_NOT_WRITE = "may not write"


@dataclass(frozen=True)
class User:
    """One user of a server: SHA-256 hashes of its passwords (hexadecimal), and its ACL rules as words."""

    enabled: bool = False
    passwords: frozenset[str] = frozenset()
    rules: tuple[str, ...] = ()
    needs_no_password: bool = False

    @property
    def rights(self) -> tuple[Rights, ...]:
        return read_rules(" ".join(self.rules))


def declared_user(password: str, rules: str, also_valid: Iterable[str] = ()) -> User:
    """`also_valid` are hashes of other passwords, which a rotation keeps valid for a while."""
    return User(True, frozenset({password_hash(password), *also_valid}), tuple(rules.split()))


def live_user(line: str) -> tuple[str, User]:
    """Name and user from one line of ACL LIST: `user NAME on #HASH ~* &* +@all`."""
    _, name, *words = line.split()
    logins = [word for word in words if word in ("on", "off", "nopass") or word[0] == "#"]
    hashes = frozenset(word[1:] for word in logins if word[0] == "#")
    return name, User("on" in logins, hashes, tuple(word for word in words if word not in logins), "nopass" in logins)


def user_problems(declared: Mapping[str, User], live: Mapping[str, User], categories: Categories) -> dict[str, str]:
    """By user, how the users of a server differ from those declared; passwords are never shown."""
    found = {}
    for name, user in ({DEFAULT_USER: User()} | dict(declared)).items():
        problems = list(user_differences(user, live[name], categories)) if name in live else ["is missing"]
        if problems:
            found[name] = "; ".join(problems)
    return found | {name: "is not declared" for name in live if name not in declared and name != DEFAULT_USER}


def only_rotated(live: User, declared: User, retired: Iterable[str], categories: Categories) -> bool:
    """Whether a live user is as declared except for passwords of a rotation: new ones that it lacks, retired ones that it has."""
    same = replace(live, passwords=declared.passwords)
    return live.passwords <= declared.passwords | set(retired) and not any(user_differences(declared, same, categories))


def may_stay_connected(live: User, declared: User, categories: Categories) -> bool:
    """Whether a live user is as declared except for commands that it may not run yet, and for where it may publish.

    Neither leaves anything on a connection that the declared rules forbid, as MONITOR or a login with another password would.
    """
    as_declared = replace(live, rules=declared.rules)
    pairs = zip_longest(_lasting_rights(live, categories), _lasting_rights(declared, categories), fillvalue=Rights())
    return as_declared == declared and all(
        (mine.keys, mine.channels, mine.others) == (wanted.keys, wanted.channels, wanted.others)
        and allowed_commands(mine.commands, categories) <= allowed_commands(wanted.commands, categories) | {"publish"}
        for mine, wanted in pairs
    )


def _lasting_rights(user: User, categories: Categories) -> tuple[Rights, ...]:
    """The rights of a user without selectors that only allow PUBLISH."""
    root, *selectors = user.rights
    return root, *(one for one in selectors if allowed_commands(one.commands, categories) - {"publish"})


def user_differences(declared: User, live: User, categories: Categories) -> Iterator[str]:
    """How a live user differs from a declared one, as the ends of sentences."""
    if declared.enabled != live.enabled:
        yield "can log in" if live.enabled else "cannot log in"
    if live.needs_no_password and not declared.needs_no_password:
        yield "needs no password"
    if not declared.enabled:
        return
    if declared.needs_no_password and not live.needs_no_password:
        yield "needs a password"
    if declared.passwords != live.passwords:
        more, missing = len(live.passwords - declared.passwords), len(declared.passwords - live.passwords)
        yield f"has {more} passwords that are not declared and lacks {missing}"
    for number, (wanted, found) in enumerate(zip_longest(declared.rights, live.rights, fillvalue=Rights())):
        where = f"selector {number} " if number else ""
        yield from (f"{where}{problem}" for problem in _other_rights(wanted, found, categories))


def _other_rights(declared: Rights, live: Rights, categories: Categories) -> Iterator[str]:
    wanted, found = allowed_commands(declared.commands, categories), allowed_commands(live.commands, categories)
    lost = wanted - found
    if (writes := categories.get("write")) and writes <= lost:
        yield MAY_NOT_WRITE
        lost -= writes
    for text, commands in (("may also run", found - wanted), ("may not run", lost)):
        if commands:
            names = sorted(commands)
            yield f"{text} {', '.join(names[:5])}" + (f" and {len(names) - 5} more" if len(names) > 5 else "")
    if (declared.keys, declared.channels, declared.others) != (live.keys, live.channels, live.others):
        yield f"reaches {' '.join(sorted(live.keys | live.channels | live.others)) or 'no keys'}"
