"""Keeps the successor of a source from creating moved keys anew.

Redis does not replicate the mark MIGRATING. So a promoted replica takes the keys that have moved already for absent, where its
primary would have redirected the client. The replicas of a source are therefore set to refuse writes, which has an effect only
once one is promoted. It takes writes again when it has the marks. Valkey's replicas know them.
"""

from collections.abc import Iterable, Mapping

from topologies.health.observing.observation import AWAITING_MARKS, MIN_REPLICAS, declared_min_replicas
from topologies.health.observing.slots import ClusterSlots
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import pairs, text
from topologies.stack.inventory import Inventory


def hold_replicas(fleet: Fleet, cluster: ClusterSlots, sources: Iterable[str]) -> None:
    """Call it before a slot of these sources is marked."""
    for source in sources:
        for name in cluster.replicas_of(source):
            link = fleet.links[name]
            link.ensure_ours()
            link.ask("CONFIG", "SET", MIN_REPLICAS, AWAITING_MARKS[_usually_required(link, cluster.inventory)])


def held_nodes(cluster: ClusterSlots) -> list[str]:
    """Pure."""
    return [name for name in cluster.views if cluster.observation.of(name).awaits_marks]


def mark_and_release(fleet: Fleet, cluster: ClusterSlots, successor: str, target_of: Mapping[int, str]) -> list[int]:
    """Mark those of the half-moved slots that a successor owns, and let it take writes. Returns these slots."""
    targets = {slot: cluster.current_primary_for(name) for slot, name in target_of.items() if cluster.owners[slot] == successor}
    slots = [slot for slot, target in targets.items() if target != successor]
    link = fleet.links[successor]
    link.ensure_ours()
    if slots:
        link.ask_all([("CLUSTER", "SETSLOT", slot, "MIGRATING", cluster.node_id(targets[slot])) for slot in slots])
    _release(link, cluster.inventory)
    return slots


def release_all(fleet: Fleet, cluster: ClusterSlots) -> None:
    """Call it only while no slot is half moved."""
    for name in held_nodes(cluster):
        _release(fleet.links[name], cluster.inventory)


def _release(link: Link, inventory: Inventory) -> None:
    link.ensure_ours()
    link.ask("CONFIG", "SET", MIN_REPLICAS, _usually_required(link, inventory))


def _usually_required(link: Link, inventory: Inventory) -> int:
    """How many replicas a node requires without a guard. An operator may have set another number than the declared one."""
    required = int(text(pairs(link.ask("CONFIG", "GET", MIN_REPLICAS))[MIN_REPLICAS]))
    if required in AWAITING_MARKS:
        return AWAITING_MARKS.index(required)
    if required < len(AWAITING_MARKS):
        return required
    return int(declared_min_replicas(inventory))  # it has just restarted, and still has the guard of its start
