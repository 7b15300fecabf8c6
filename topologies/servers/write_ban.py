"""Keeps the ban on writes that a migration has put on a stack, its source, through restarts and updates.

The ban itself is in the servers' users, which a start reads anew. So its ACL rules are also saved in the process title, where
topologies/node/role.sh finds them.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from topologies.remedies import Advice, Remedy, by_hand
from topologies.servers.node_connections import IDENTITY_PARAMETER
from topologies.servers.replies import pairs

_MARK = re.compile(r" write-ban:(?P<target>[^:\s]+):\S+")


def save_write_ban(ask: Callable[..., Any], target: str, rules: Sequence[str]) -> None:
    """Save these rules for the next starts, with the stack that takes the writes."""
    _save_mark(ask, f" write-ban:{target}:{','.join(rules)}")


def forget_write_ban(ask: Callable[..., Any]) -> None:
    _save_mark(ask, "")


def _save_mark(ask: Callable[..., Any], mark: str) -> None:
    title = str(pairs(ask("CONFIG", "GET", IDENTITY_PARAMETER)).get(IDENTITY_PARAMETER, ""))
    wanted = _MARK.sub("", title) + mark
    if wanted != title:
        ask("CONFIG", "SET", IDENTITY_PARAMETER, wanted)
        ask("CONFIG", "REWRITE")


def ways_out_of_ban(stack: str, titles: Iterable[str]) -> tuple[Advice, ...]:
    """`titles` are those of the stack's servers. They name no target if the cut-over was interrupted."""
    gives_up = "the protection against writes to both stacks"
    lift = Remedy.UP_WITH_LOSS(stack, when="only if no other stack has taken over", gives_up=gives_up)
    mark = _MARK.search(" ".join(titles))
    if mark is None:
        return by_hand("end the migration on the other stack: go back, or confirm it and take this stack down"), lift
    target = mark["target"]
    back = Remedy.MIGRATE_BACK(target, when="to take the writes back before the migration is confirmed")
    return back, by_hand(f"confirm the migration and take this stack down, if {target} keeps the writes"), lift
