"""Puts moved keys on disk where snapshots are the only persistence.

A server saves its slots at once, but its keys only at the next save point. After a power cut in between, a target would lack
moved keys of any age, and their source would delete them. So targets write an append-only file during the move, and all nodes
save a snapshot at its end.
"""

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing

from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.keys_in_flight import await_replicated
from topologies.operations.saving import require_snapshots, switch_log_off, switch_log_on
from topologies.servers.key_connection import KeyLink
from topologies.servers.node_connections import Fleet, Link
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report

POLL_SECONDS = 0.5
LOG_NOTE = "with persistence.policy rdb, the shards that get slots write append-only files until the move ends"


def has_only_snapshots(inventory: Inventory) -> bool:
    return inventory.declared.persistence.policy == "rdb"


def start_logs(access: Access, cluster: ClusterSlots, targets: Iterable[str], meanwhile: Callable[[], None]) -> None:
    """Let the targets and their replicas write an append-only file. Raises CheckFailed if one cannot.

    Also those that have one: a process that was killed may not have noted it for the node's next start.
    """

    def start(name: str) -> None:
        with closing(Link(access, access.inventory.node(name))) as link:
            link.ensure_ours()
            switch_log_on(link)

    with ThreadPoolExecutor() as pool:
        jobs = [pool.submit(start, name) for target in targets for name in (target, *cluster.replicas_of(target))]
        while wait(jobs, POLL_SECONDS).not_done:
            meanwhile()
    for job in jobs:
        job.result()


def save_snapshots(access: Access, fleet: Fleet, cluster: ClusterSlots, report: Report) -> None:
    """Let all primaries and their replicas write a snapshot, and end the logs. Raises CheckFailed if a snapshot fails."""
    names = []
    for primary in cluster.primaries:
        names += [primary, *_replicas_in_sync(access, cluster, primary)]
    report("saving snapshots, so that the moved keys survive a power cut")
    with_log = [name for name in cluster.views if (info := cluster.observation.of(name).info) and info.persistence.aof_enabled]
    require_snapshots(fleet, [name for name in names if name not in with_log], access.inventory.stack, "all slots are in place")
    for name in with_log:
        fleet.links[name].ensure_ours()
        switch_log_off(fleet.links[name], access.inventory)  # it saves the snapshot first


def _replicas_in_sync(access: Access, cluster: ClusterSlots, primary: str) -> list[str]:
    """Wait until the replicas have caught up, and return those that have."""
    replicas = cluster.replicas_of(primary)
    with ExitStack() as opened:

        def connect(name: str) -> KeyLink:
            return opened.enter_context(closing(KeyLink(access, access.inventory.node(name))))

        behind = await_replicated(connect(primary), [connect(name) for name in replicas])
    return [name for name in replicas if name not in behind]
