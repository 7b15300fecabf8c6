"""Tells the name of a server's command from its arguments, which may be keys, values or passwords."""

from collections.abc import Sequence
from functools import cache

from topologies.paths import COMMAND_LISTS
from topologies.spec.server_commands import command_categories

CHANGING = ("write", "admin", "scripting")
"""The ACL categories of the commands that may change data or a server."""


def command_name(words: Sequence[str]) -> str | None:
    """`GET` or `CONFIG SET`; None unless the words begin with a command that a known server has."""
    for length in (2, 1):
        name = "|".join(words[:length]).lower()
        if name in _commands():
            return name.replace("|", " ").upper()
    return None


def may_change(name: str) -> bool:
    """For a name from `command_name`."""
    return name.lower().replace(" ", "|") in _commands(*CHANGING)


@cache
def _commands(*categories: str) -> frozenset[str]:
    """The commands of all known servers in these categories, or without one in all."""
    known: set[str] = set()
    for file in COMMAND_LISTS.glob("*.json"):
        engine, _, version = file.stem.partition("-")
        for category, commands in command_categories(engine, version).items():
            if category in categories or not categories:
                known.update(commands)
    return frozenset(known)
