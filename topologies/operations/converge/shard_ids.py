"""Completes the upgrade of a cluster from a version without shard ids, which is Redis 7.0.

A replica that took over from such a primary leaves that node out of CLUSTER SHARDS until it is restarted, so clients that read
the topology there would not know of it.
"""

from collections.abc import Sequence

from topologies.operations.converge.restart import restart_in_place
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import cluster_shards
from topologies.spec.engine_versions import release
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report

RESTART_REASON = "the list of shards"


def complete_shard_lists(access: Access, former_versions: Sequence[str], report: Report) -> None:
    """Restart the nodes whose list is incomplete, if the last update left servers without shard ids. Raises CheckFailed."""
    inventory = access.inventory
    if not gains_shard_ids(inventory, former_versions):
        return
    with Fleet(access) as fleet:
        incomplete = [name for name, link in fleet.links.items() if _listed_nodes(link) < len(inventory.data_nodes)]
        restart_in_place(access, fleet, dict.fromkeys(incomplete, (RESTART_REASON,)), report)


def gains_shard_ids(inventory: Inventory, former_versions: Sequence[str]) -> bool:
    """Whether this is the upgrade of a cluster with replicas to a version that has shard ids. Pure."""
    if inventory.topology != "cluster" or not inventory.replicas:
        return False
    engine = inventory.declared.engine
    had_ids = all(release(engine.name, version).can("shard_ids") for version in former_versions)
    return not had_ids and release(engine.name, engine.version).can("shard_ids")


def _listed_nodes(link: Link) -> int:
    return sum(len(shard.members) for shard in cluster_shards(link.ask("CLUSTER", "SHARDS")))
