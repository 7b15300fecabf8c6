"""Redis ACL rules read as data: which commands, keys and channels they allow. Pure."""

import re
from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

Categories = Mapping[str, AbstractSet[str]]
"""Commands (`get`, `client|kill`) by category, as ACL CAT lists them."""

SENTINEL_CHANNEL = "__sentinel__:hello"
"""Sentinels tell each other on this channel of the data nodes who is primary, and believe every message on it."""

MSETEX: Categories = {"write": {"msetex"}, "string": {"msetex"}, "slow": {"msetex"}}
_PUBLISH: Categories = {"pubsub": {"publish"}, "fast": {"publish"}}
_WORD = re.compile(r"\(([^()]*)\)|(\S+)")
_LONG_FORMS = {
    "allkeys": "~*", "allchannels": "&*", "allcommands": "+@all", "nocommands": "-@all",
}  # fmt: skip
_WITHOUT_EFFECT = ("sanitize-payload", "skip-sanitize-payload", "alldbs")


@dataclass(frozen=True)
class Rights:
    """What one set of ACL rules allows: on which keys and channels, with which commands (rules in their order; later ones win).

    `others` are words that only some versions know, such as `db=0` of Valkey 9.1.
    """

    commands: tuple[str, ...] = ()
    keys: frozenset[str] = frozenset()
    channels: frozenset[str] = frozenset()
    others: frozenset[str] = frozenset()

    def with_rule(self, rule: str) -> "Rights":
        """These rights after one more rule; raises ValueError for a pattern that the server refuses."""
        word = _LONG_FORMS.get(rule.lower(), rule).replace("%RW~", "~", 1)
        if word[0] in "+-":
            return replace(self, commands=(*self.commands, word.lower()))
        if word.startswith(("~", "%R~", "%W~")):
            return replace(self, keys=_with_pattern(self.keys, word, "~*"))
        if word[0] == "&":
            return replace(self, channels=_with_pattern(self.channels, word, "&*"))
        if word.lower() == "resetkeys":
            return replace(self, keys=frozenset())
        if word.lower() == "resetchannels":
            return replace(self, channels=frozenset())
        return self if word.lower() in _WITHOUT_EFFECT else replace(self, others=self.others | {word})


def _with_pattern(known: frozenset[str], pattern: str, everything: str) -> frozenset[str]:
    if everything in known and pattern != everything:
        raise ValueError(f"{pattern} has no effect after {everything}")
    return frozenset({everything}) if pattern == everything else known | {pattern}


def read_rules(text: str) -> tuple[Rights, ...]:
    """Rights by ACL rules: first those of the user, then those of each selector in parentheses. Raises ValueError."""
    root, selectors = Rights(), list[Rights]()
    for inside, word in _WORD.findall(text):
        if word.lower() == "clearselectors":
            selectors = []
        elif word:
            root = root.with_rule(word)
        else:
            (selector,) = read_rules(inside)
            selectors.append(selector)
    return root, *selectors


def write_rules(rights: tuple[Rights, ...]) -> str:
    """The reverse of `read_rules`."""
    root, *selectors = (" ".join((*sorted(one.keys | one.channels | one.others), *one.commands)) for one in rights)
    return " ".join((root, *(f"({selector})" for selector in selectors))).strip()


def allowed_commands(rules: tuple[str, ...], categories: Categories) -> frozenset[str]:
    """The commands that rules such as `+@read` and `-keys` allow together."""
    everything = frozenset().union(*categories.values())
    by_name: dict[str, set[str]] = {}
    for command in everything:
        by_name.setdefault(command, set()).add(command)
        by_name.setdefault(command.partition("|")[0], set()).add(command)
    allowed: set[str] = set()
    for rule in rules:
        name = rule[1:]
        if name == "@all":
            meant: AbstractSet[str] = everything
        elif name.startswith("@"):
            meant = categories.get(name[1:], frozenset())
        else:
            meant = by_name.get(name, frozenset())
        allowed = allowed | meant if rule[0] == "+" else allowed - meant
    # `client` is no command of its own beside `client|kill`.
    return frozenset(command for command in allowed if by_name[command] == {command})


def without_msetex(rules: str) -> str:
    """ACL rules in which no category grants MSETEX, also in selectors."""
    granting = "|".join(("allcommands", r"\+@all", *(rf"\+@{category}" for category in MSETEX)))
    return re.sub(rf"(?<![^\s(])({granting})(?![^\s)])", r"\1 -msetex", rules, flags=re.IGNORECASE)


def with_named_channels(rules: str) -> str:
    """ACL rules that allow only the channels that they name, also in selectors, whatever `acl-pubsub-default` says."""
    return "resetchannels " + re.sub(r"(?<!\S)\(", "(resetchannels ", rules)


def may_publish(rights: Rights, channel: str) -> bool:
    """Whether one set of rules allows PUBLISH on a channel whose name has no `!` and no space."""
    # fnmatch negates a set with `!`, Redis with `^`.
    patterns = (pattern[1:].replace("[!", "[ ").replace("[^", "[!") for pattern in rights.channels)
    return bool(allowed_commands(rights.commands, _PUBLISH)) and any(fnmatchcase(channel, pattern) for pattern in patterns)


def channels_except(channel: str) -> str:
    """Rules that allow every channel but one, whose name has no glob characters. ACL rules cannot deny a channel.

    Any other name differs from it at some position, ends before it, or goes on after it.
    """
    differing = (f"{channel[:index]}[^{character}]*" for index, character in enumerate(channel))
    shorter = (channel[:index] for index in range(len(channel)))
    return " ".join(f"&{pattern}" for pattern in (*differing, *shorter, f"{channel}?*"))
