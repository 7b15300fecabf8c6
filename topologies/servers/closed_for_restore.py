"""Closed for a restore: applications are locked out of a node until the data that it gets is verified.

The fact is a file on the node's data volume, so it survives crashes, restarts and replaced containers: a node reads it when it
starts (topologies/node/role.sh). A running server shows it in its process title, where every observation of the stack finds it.
Pure; `operations/converge/closed_nodes.py` closes and opens.
"""

from collections.abc import Mapping
from dataclasses import replace

from topologies.servers.acl_users import User
from topologies.servers.node_connections import IDENTITY_PREFIX
from topologies.spec.user_names import SERVICE_USERS

FILE = "fenced"
"""On a data volume; it holds the name of the backup that is restored."""
MARK = "closed-for-restore:"
MIGRATION = "migration-from-"
"""How the name begins when data comes from a running server instead of a backup (topologies/migration)."""
MOMENT = "archive-"
"""How the name begins for a point in time. The second follows."""
FILES = "files-"
"""How the name begins for the files of `replay`."""
KEYS = "keys-of-"
"""How the name begins for a backup that is copied key by key. The name of the backup follows."""
CHOSEN = "chosen-keys-of-"
"""How the name begins for some keys of a backup or of a point in time. It does not tell which keys."""
CHECK = "last-look-before-"
"""How the name begins while applications are locked out to see whether they have written something. It was not given up."""
NO_COPIES = ("-psync", "-sync")
"""What `backup` may not do meanwhile: half a restore is not worth a backup."""


def backup_to_come(source_stack: str) -> str:
    """What a new stack with `restore_from` is closed for until its restore begins, which finds out the name of the backup."""
    return f"backup-of-{source_stack}"


def with_source(name: str, *, source: str, target: str, owner: str | None = None) -> str:
    """Add whose data it is, unless it is the target's own. `owner` chooses among the archives of stacks called `source`."""
    if owner is not None:
        return f"{name}@{source}:{owner}"
    return name if source == target else f"{name}@{source}"


def split_source(name: str) -> tuple[str, str | None, str | None]:
    """The name, the source and the owner that `with_source` has joined."""
    name, _, whose = name.partition("@")
    source, colon, owner = whose.partition(":")
    return name, source or None, owner if colon else None


def is_given_up(name: str | None) -> bool:
    """Whether the data of a node that is closed for this restore may be replaced unasked: its user has agreed, or had none."""
    return name is not None and not name.startswith(CHECK)


def is_copied_by_key(name: str | None) -> bool:
    """Whether a closed node may hold only a part of any data: a copy key by key deletes the former keys first."""
    return name is not None and name.startswith((FILES, MOMENT, KEYS, CHOSEN))


def is_for_migration(name: str | None) -> bool:
    """Whether the data of a node that is closed comes from a running server, or goes back there."""
    return (name or "").removeprefix(CHECK).startswith(MIGRATION)


def closed_for(title: str) -> str | None:
    """The backup that is restored into the server with this process title; None for one that is open."""
    return next((word.removeprefix(MARK) for word in title.split() if word.startswith(MARK)), None)


def with_closed_for(title: str, backup: str | None) -> str:
    """The process title of a server that is closed for the restore of `backup`, or open (None)."""
    words = [word for word in title.split() if not word.startswith(MARK)]
    after = next((place for place, word in enumerate(words, start=1) if word.startswith(IDENTITY_PREFIX)), len(words))
    return " ".join([*words[:after], *([f"{MARK}{backup}"] if backup else []), *words[after:]])


def users_while_closed(declared: Mapping[str, User]) -> dict[str, User]:
    """The declared users as a closed server has them."""
    return {
        name: replace(user, rules=(*user.rules, *NO_COPIES))
        if name == "backup"
        else replace(user, enabled=user.enabled and name in SERVICE_USERS)
        for name, user in declared.items()
    }
