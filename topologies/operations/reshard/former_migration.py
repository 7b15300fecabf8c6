"""Keeps the memory of an earlier atomic migration from deleting keys that move key by key.

A replica of Redis 8.4 or later remembers the slots that its primary last gave away atomically, or failed to import. When it is
promoted, it deletes all keys in those of them that it does not own. A replica does not know which slots are being imported key by
key, so a failover would delete every key that has come back so far.
"""

import logging
from collections.abc import Collection, Mapping

from topologies.servers.key_connection import KeyLink
from topologies.servers.server_connection import Refused

log = logging.getLogger(__name__)


def harmless_slot(owners: Mapping[int, str], target: str, moving: Collection[int], with_keys: Collection[int]) -> int | None:
    """A slot of another primary in which the target has no keys, if possible one that does not move. Pure."""
    foreign = (slot for slot, owner in owners.items() if owner != target and slot not in with_keys)
    return max(foreign, key=lambda slot: (slot not in moving, slot), default=None)


def forget_former_migration(target: KeyLink, slot: int) -> None:
    """Begin an import of `slot` and cancel it at once. The target's replicas then remember only that slot."""
    started, _ = target.raw([("CLUSTER", "MIGRATION", "IMPORT", slot, slot), ("CLUSTER", "MIGRATION", "CANCEL", "ALL")])
    if isinstance(started, Refused):  # an older version, or another process has opened slots of this node
        log.info("%s began no import of slot %d: %s", target.node.name, slot, started)
