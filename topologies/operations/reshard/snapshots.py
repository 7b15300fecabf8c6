"""Puts the result of a slot migration on disk where snapshots are the only persistence.

A server saves its slots at once, but its keys only at the next save point. After a power cut in between, a target lacks moved
keys of any age. Their source still loads them, and then deletes them or reopens their slots, depending on its version.
"""

from contextlib import ExitStack, closing

from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.keys_in_flight import await_replicated
from topologies.operations.saving import require_snapshots
from topologies.remedies import Remedy, advised
from topologies.servers.key_connection import KeyLink
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report


def has_only_snapshots(inventory: Inventory) -> bool:
    return inventory.declared.persistence.policy == "rdb"


def power_cut_warning(stack: str) -> str:
    """Name the risk that remains until `save_snapshots` has run."""
    risk = "warning: with persistence.policy rdb, a power cut before the move ends can lose moved keys of any age"
    return str(advised(risk, Remedy.CREATE_BACKUP(stack, when="before the move")))


def save_snapshots(access: Access, fleet: Fleet, cluster: ClusterSlots, report: Report) -> None:
    """Let all primaries and their replicas write a snapshot. Raises CheckFailed if a snapshot fails."""
    names = []
    for primary in cluster.primaries:
        names += [primary, *_replicas_in_sync(access, cluster, primary)]
    report("saving snapshots, so that the moved keys survive a power cut")
    require_snapshots(fleet, names, access.inventory.stack, "all slots are in place")


def _replicas_in_sync(access: Access, cluster: ClusterSlots, primary: str) -> list[str]:
    """Wait until the replicas have caught up, and return those that have."""
    replicas = cluster.replicas_of(primary)
    with ExitStack() as opened:

        def connect(name: str) -> KeyLink:
            return opened.enter_context(closing(KeyLink(access, access.inventory.node(name))))

        behind = await_replicated(connect(primary), [connect(name) for name in replicas])
    return [name for name in replicas if name not in behind]
