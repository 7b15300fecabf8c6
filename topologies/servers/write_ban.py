"""Keeps the ban on writes that a migration has put on a stack, its source, through restarts and updates.

The ban itself is in the servers' users, which a start reads anew. So its ACL rules are also saved in the process title, where
topologies/node/role.sh finds them.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any

from topologies.remedies import Advice, Remedy, by_hand
from topologies.servers.node_connections import IDENTITY_PARAMETER
from topologies.servers.replies import pairs

_MARK = re.compile(r" write-ban:\S+")


def save_write_ban(ask: Callable[..., Any], rules: Sequence[str]) -> None:
    """Save these rules for the next starts, or remove the saved ones."""
    title = str(pairs(ask("CONFIG", "GET", IDENTITY_PARAMETER)).get(IDENTITY_PARAMETER, ""))
    wanted = _MARK.sub("", title) + (f" write-ban:{','.join(rules)}" if rules else "")
    if wanted != title:
        ask("CONFIG", "SET", IDENTITY_PARAMETER, wanted)
        ask("CONFIG", "REWRITE")


def ways_out_of_ban(stack: str) -> tuple[Advice, ...]:
    end = by_hand("end the migration on the other stack: go back, or confirm it and take this stack down")
    gives_up = "the protection against writes to both stacks"
    return end, Remedy.UP_WITH_LOSS(stack, when="only if no other stack has taken over", gives_up=gives_up)
