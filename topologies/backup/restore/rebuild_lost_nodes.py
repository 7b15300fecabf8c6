"""Prepares nodes that have lost their data for a restore, closed to applications from their first moment.

What an empty node accepts before its restore would be lost. So the data volume of each missing node is created first, with
nothing on it but the file that keeps applications out; `pulumi up` then creates the nodes, and the restore opens them. Nodes that
exist and are blank, as `up` leaves them after a loss, are closed before they get a role.
"""

import contextlib
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from docker.errors import APIError, NotFound

from topologies.backup.restore.prepare_nodes import ANSWER_SECONDS, POLL_SECONDS, require_ready
from topologies.docker.containers.node_containers import Containers
from topologies.docker.engine.stack_engines import StackEngines
from topologies.docker.state.update_stack import update_stack
from topologies.docker.volumes.data_volumes import create_data_volume, delete_volume
from topologies.errors import Busy, CheckFailed, ToolkitError, Unreachable
from topologies.health.diagnosing.lost_shards import lost_shards
from topologies.health.diagnosing.preconditions import require_rebuildable
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.closed_nodes import close_empty_volume, close_nodes
from topologies.operations.converge.lost_data import place_blank_nodes
from topologies.plan.nodes import LABEL_PREFIX
from topologies.remedies import Remedy, advised, by_hand
from topologies.servers.replies import Slots
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.lock import RESTORE
from topologies.stack.stack import locks_of, origin_of
from topologies.util.progress import Report
from topologies.util.waiting import wait_until


def rebuild(access: Access, backup: str, report: Report, former: Sequence[Slots] = ()) -> None:
    """Create the missing data nodes of a stack and give blank ones a role, closed for the restore of `backup`.

    Slots of a cluster that have lost all their nodes go to new ones, as the backup has them (`former`); the other shards go on
    serving. The update also completes an unfinished change of the topology, so `access` may be outdated afterwards. Raises
    CheckFailed when the volume of a missing node has data (`up` alone brings that node back), and what `update_stack` raises.
    """
    inventory = access.inventory
    engines = StackEngines(inventory)
    observation = require_ready(access)
    missing = engines.absent(inventory.data_nodes)
    if missing:
        require_rebuildable(observation, inventory)
    _start(access, [node for node in inventory.data_nodes if node not in missing])
    if not missing:
        report("no node is missing")
        was_blank = prepare_blank_nodes(access, backup, report, former)
        if was_blank and "connection" not in origin_of(access).outputs():  # the `up` after a `down` has stopped at these nodes
            _update_unless_slots_must_move(access)
        return
    _create_closed_volumes(engines, inventory, missing, backup)
    _close_blank_nodes(access, backup, [node.name for node in missing])
    try:
        changes = update_stack(origin_of(access), refresh=True)
    except Busy, Unreachable:
        raise
    except ToolkitError:  # `up` refuses slots without any copy: only a backup can bring them back
        if engines.absent(missing) or not prepare_blank_nodes(access, backup, report, former):
            raise
        changes = _update_unless_slots_must_move(access)
    declared = {node.name for node in origin_of(access).access().inventory.data_nodes}
    for node in missing:
        if node.name not in declared:  # a node that joins under this name later would start closed
            _remove_volume(engines.of(node), node)
    if names := ", ".join(node.name for node in missing if node.name in declared):
        report(f"created {names} again, closed to applications ({changes})")


def _update_unless_slots_must_move(access: Access) -> str:
    """Slots cannot move before the restore has ended, so an unfinished change of shards stays unfinished."""
    try:
        return update_stack(origin_of(access))
    except Busy:
        return advised("the update is not complete", Remedy.UP(access.inventory.stack, when="after the restore")).text


def prepare_blank_nodes(access: Access, backup: str, report: Report, former: Sequence[Slots] = ()) -> bool:
    """Close the shards whose nodes are all blank, and give them their roles and slots; returns whether there were any."""
    if not lost_shards(observe_stack(access), access.inventory):
        return False
    require_ready(access)
    with locks_of(access).hold(RESTORE):
        _close_blank_nodes(access, backup)
        place_blank_nodes(access, report, former)
    return True


def _start(access: Access, nodes: Collection[NodeEntry]) -> None:
    """Start nodes and wait until they answer, because only then is it known which of them are blank."""
    Containers(access.inventory).start(nodes)

    def silent() -> str:
        observation = observe_stack(access)
        return "; ".join(problem for node in nodes if (problem := observation.of(node.name).problem))

    with contextlib.suppress(Unreachable):  # a node may be waiting for a missing peer; the restore requires an answer later
        wait_until("the nodes that exist", silent, ANSWER_SECONDS, POLL_SECONDS, error=Unreachable)


def _close_blank_nodes(access: Access, backup: str, missing: Collection[str] = ()) -> None:
    inventory = access.inventory
    lost = lost_shards(observe_stack(access), inventory, missing)
    if blank := [inventory.node(name) for shard in lost for name in shard.nodes if name not in missing]:
        close_nodes(access, Containers(inventory), blank, backup)


def _labels(client: Any, inventory: Inventory) -> Mapping[str, str]:
    """The labels that all objects of the stack have, from its network if that is left."""
    with contextlib.suppress(NotFound):
        labels = client.networks.get(inventory.network.name).attrs["Labels"] or {}
        return {name: value for name, value in labels.items() if name.startswith(f"{LABEL_PREFIX}.")}
    return {}


def _create_closed_volumes(engines: StackEngines, inventory: Inventory, nodes: Sequence[NodeEntry], backup: str) -> None:
    """Give all these nodes an empty, closed volume. If one cannot get it, the new volumes of the others are removed again."""
    labels = _labels(engines.helper, inventory)
    image = inventory.engine.image
    created = []
    try:
        for node in nodes:
            own = {**labels, f"{LABEL_PREFIX}.node": node.name, f"{LABEL_PREFIX}.shard": str(node.shard)}
            if create_data_volume(engines.of(node), node.volume, own, inventory.declared.data.folder, image):
                created.append(node)
        for node in sorted(nodes, key=created.__contains__):  # only those that existed can refuse
            if problem := close_empty_volume(engines.of(node), image, node.volume, backup):
                raise CheckFailed(
                    f"volume {node.volume} of {node.name} cannot be prepared: {problem}. No node was created",
                    Remedy.UP(inventory.stack, when="if you need its data"),
                    by_hand("remove that volume", when="otherwise"),
                )
    except CheckFailed:
        for node in created:
            with contextlib.suppress(APIError):  # it is empty, and the next attempt uses it
                _remove_volume(engines.of(node), node)
        raise


def _remove_volume(client: Any, node: NodeEntry) -> None:
    """Remove a volume that `_create_closed_volumes` has found empty. The update may have removed it already."""
    with contextlib.suppress(NotFound):
        volume = client.volumes.get(node.volume)
        if (volume.attrs["Labels"] or {}).get(f"{LABEL_PREFIX}.node") == node.name:
            delete_volume(client, node.volume)
