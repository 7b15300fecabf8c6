"""Completes the upgrade of a cluster from a version without shard ids, which is Redis 7.0.

A replica that took over from such a primary leaves that node out of CLUSTER SHARDS until it is restarted, so clients that read
the topology there would not know of it.
"""

from topologies.converge.restart import restart_in_place
from topologies.progress import Report
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import cluster_shards
from topologies.spec.engine_versions import Release, release
from topologies.stack.inventory import Access


def complete_shard_lists(access: Access, former: Release, report: Report) -> None:
    """Restart the nodes whose list is incomplete after an upgrade from the `former` engine. Raises CheckFailed."""
    inventory = access.inventory
    has_ids = release(inventory.engine.name, inventory.engine.version).can("shard_ids")
    if inventory.topology != "cluster" or not inventory.replicas or former.can("shard_ids") or not has_ids:
        return
    with Fleet(access) as fleet:
        incomplete = [name for name, link in fleet.links.items() if _listed_nodes(link) < len(inventory.data_nodes)]
        restart_in_place(access, fleet, dict.fromkeys(incomplete, ("the list of shards",)), report)


def _listed_nodes(link: Link) -> int:
    return sum(len(shard.members) for shard in cluster_shards(link.ask("CLUSTER", "SHARDS")))
