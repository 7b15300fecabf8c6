"""A simulated cluster of three shards, and what its nodes say about slots."""

from dataclasses import replace

from tests.unit.observations import inventory_of
from tests.unit.simulated_servers import SimulatedCluster
from topologies.health.observing.observation import Observation
from topologies.health.observing.slots import ClusterSlots, cluster_slots
from topologies.servers.replies import SLOT_COUNT, OpenSlot


def formed() -> SimulatedCluster:
    """Three shards with a replica each, all known to each other."""
    cluster = SimulatedCluster(inventory_of("cluster", shards=3, replicas=1))
    primaries = {1: (0, 5460), 2: (5461, 10921), 3: (10922, SLOT_COUNT - 1)}
    for epoch, (name, member) in enumerate(cluster.members.items(), start=1):
        entry = cluster.inventory.node(name)
        member.epoch = epoch
        if entry.member == 1:
            member.slots = (primaries[entry.shard],)
        else:
            member.primary_id = cluster.members[f"node-{entry.shard}-1"].node_id
    refresh(cluster)
    return cluster


def refresh(cluster: SimulatedCluster) -> None:
    for name, member in cluster.members.items():
        member.known = {other.node_id: cluster.line(n) for n, other in cluster.members.items() if n != name}


def seen(cluster: SimulatedCluster, marks: dict[str, tuple[OpenSlot, ...]] | None = None) -> ClusterSlots:
    observation = cluster.observe()
    nodes = []
    for node in observation.nodes:
        view = node.cluster
        if view is not None and marks and node.name in marks:
            lines = tuple(replace(n, open_slots=marks[node.name]) if n.node_id == view.my_id else n for n in view.nodes)
            node = replace(node, cluster=replace(view, nodes=lines))  # noqa: PLW2901
        nodes.append(node)
    return cluster_slots(Observation(observation.stack, observation.topology, 0.0, 0.0, tuple(nodes)), cluster.inventory)
