"""Finds kept files that wait for a person, before a change deletes the volumes that hold them."""

from collections.abc import Collection, Mapping

from topologies.docker.volumes.kept_files import REVIEW_SECONDS, list_kept_files
from topologies.health.observing.observation import Observation
from topologies.remedies import Message, Remedy, advised
from topologies.servers.node_connections import Fleet, link_age
from topologies.stack.inventory import Inventory, NodeEntry


def new_links(fleet: Fleet, observation: Observation) -> dict[str, tuple[str, str]]:
    """The histories of the replicas whose link is so new that a full sync may just have replaced their files."""
    links = {node.name: node.replication for node in observation.answering if node.replication and node.replication.link_up}
    new = [name for name, age in fleet.each(link_age, links).items() if isinstance(age, int) and age < REVIEW_SECONDS]
    return {name: (links[name].replication_id, links[name].promoted_from) for name in new}


def unmerged_writes(
    inventory: Inventory, running: Collection[NodeEntry], links: Mapping[str, Collection[str]] | None = None
) -> Message | None:
    """Say why the volumes of these nodes must stay, or return None. `links` come from `new_links`."""
    nodes = inventory.model_copy(update={"nodes": tuple(running)})
    listing = list_kept_files(nodes, [node.name for node in running], links)
    reasons = [f"the kept files {kept.name} {kept.meaning}" for kept in listing.undecided if kept.has_data]
    if not (reasons or listing.warnings):
        return None
    return advised(
        f"{'; '.join((*reasons, *listing.warnings))}. This change would delete those files",
        Remedy.MERGE_KEPT(inventory.stack, then="`up` again"),
        Remedy.UP_WITH_LOSS(inventory.stack, when="if you do not need them", gives_up="the kept files"),
    )
