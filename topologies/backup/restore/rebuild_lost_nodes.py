"""Recreates nodes that were lost with their data, closed to applications from their first moment.

What an empty node accepts before its restore would be lost. So the data volume of each missing node is created first, with
nothing on it but the file that keeps applications out; `pulumi up` then creates the nodes, and the restore opens them.
"""

import contextlib
from collections.abc import Mapping, Sequence
from typing import Any

from docker.errors import APIError, NotFound

from topologies.backup.repository.manifest import Manifest
from topologies.converge.closed_nodes import close_empty_volume
from topologies.errors import Busy, CheckFailed, ToolkitError, Unreachable
from topologies.health.observation import observe
from topologies.hosts.stack_engines import StackEngines
from topologies.hosts.update_stack import update_stack
from topologies.plan.nodes import LABEL_PREFIX
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import Slots, format_slots, slot_total, uncovered
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.stack import origin_of


def rebuild(access: Access, manifest: Manifest) -> str | None:
    """Create the missing data nodes of a stack, closed for the restore of `manifest`; returns what was done, None for nothing.

    Slots of a cluster that have lost all their nodes go to new ones, as the backup has them; the other shards go on serving.
    Raises CheckFailed when the volume of a missing node has data (`pulumi up --refresh` alone brings that node back), and what
    `update_stack` raises.
    """
    inventory = access.inventory
    engines = StackEngines(inventory)
    missing = engines.absent(inventory.data_nodes)
    if not missing:
        return None
    labels = _labels(engines.helper, inventory)
    for node in missing:
        own = {**labels, f"{LABEL_PREFIX}.node": node.name, f"{LABEL_PREFIX}.shard": str(node.shard)}
        _create_closed_volume(engines.of(node), inventory, node, own, manifest.id)
    try:
        changes = update_stack(origin_of(access), refresh=True)
    except (Busy, Unreachable):
        raise
    except ToolkitError:  # `up` refuses slots without any copy: only a backup can bring them back
        lost = () if engines.absent(missing) else _lost_slots(access)
        if not lost:
            raise
        _give_slots(access, new_owners(manifest, lost, missing))
        changes = update_stack(origin_of(access))
    return f"created {', '.join(node.name for node in missing)} again, closed to applications ({changes})"


def new_owners(manifest: Manifest, lost: Slots, missing: Sequence[NodeEntry]) -> dict[str, Slots]:
    """Assign the lost slots to new nodes, one shard of the backup per node. Pure.

    Raises CheckFailed when slots have moved since the backup, so that its shards are different from those that were lost.
    """
    shards = [shard.slots for shard in manifest.shards if slot_total(common(shard.slots, lost)) == slot_total(shard.slots)]
    nodes = sorted(missing, key=lambda node: (node.member, node.shard))
    if sum(map(slot_total, shards)) != slot_total(lost) or len(shards) > len(nodes):
        raise CheckFailed(
            f"slots {format_slots(lost)} have no owner any more, and backup {manifest.id} has other shards than those that were "
            "lost; restore the whole stack instead (--accept-loss), which gives up what the other shards hold"
        )
    return {node.name: slots for node, slots in zip(nodes, shards, strict=False)}


def common(one: Slots, other: Slots) -> Slots:
    """The slots in both. Pure."""
    pairs = ((max(low, first), min(high, last)) for low, high in one for first, last in other)
    return tuple((low, high) for low, high in pairs if low <= high)


def _lost_slots(access: Access) -> Slots:
    """Slots that no node serves; none outside a cluster."""
    views = [node.cluster for node in observe(access).nodes if node.cluster]
    return uncovered(view.slots for view in views) if views else ()


def _give_slots(access: Access, owners: Mapping[str, Slots]) -> None:
    with Fleet(access, [access.inventory.node(name) for name in owners]) as fleet:
        for name, slots in owners.items():
            fleet.links[name].ask("CLUSTER", "ADDSLOTSRANGE", *(number for pair in slots for number in pair))
            fleet.links[name].ask("CLUSTER", "BUMPEPOCH")


def _labels(client: Any, inventory: Inventory) -> Mapping[str, str]:
    """The labels that all objects of the stack have, from its network if that is left."""
    with contextlib.suppress(NotFound):
        labels = client.networks.get(inventory.network.name).attrs["Labels"] or {}
        return {name: value for name, value in labels.items() if name.startswith(f"{LABEL_PREFIX}.")}
    return {}


def _create_closed_volume(client: Any, inventory: Inventory, node: NodeEntry, labels: Mapping[str, str], backup: str) -> None:
    is_new = _create_volume(client, node.volume, labels)
    if problem := close_empty_volume(client, inventory.engine.image, node.volume, backup):
        if is_new:
            with contextlib.suppress(APIError):  # it is empty, and the error below names it
                client.volumes.get(node.volume).remove()
        raise CheckFailed(
            f"volume {node.volume} of {node.name} cannot be prepared: {problem}. If you need its data, run "
            f"`redis-topologies up --stack {inventory.stack}` instead, else remove it. No node was created"
        )


def _create_volume(client: Any, name: str, labels: Mapping[str, str]) -> bool:
    """Create the volume unless it exists; returns whether it was created."""
    try:
        client.volumes.get(name)
    except NotFound:
        client.volumes.create(name, labels=dict(labels))
        return True
    return False
