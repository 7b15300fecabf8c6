"""Temporary replicas, one for each shard, while containers are replaced, so that no shard ever lacks a copy (`change.surge`).

They are not resources of Pulumi, whose state would show them as a change before and after. The first gate creates them as copies
of an existing container, but with the new image: an image that does not start is found before any node is touched. Convergence
removes them like nodes that leave the stack, also those of an interrupted `up`.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace

from topologies.docker.containers.node_containers import Containers
from topologies.docker.volumes.volume_files import is_primary
from topologies.errors import CheckFailed
from topologies.health.observing.observation import Observation
from topologies.health.observing.parameters import declared_priority
from topologies.operations.converge.actions import Addresses
from topologies.operations.converge.converge import reach_shape
from topologies.operations.converge.encryption import switch_encryption
from topologies.operations.converge.leaving_nodes import Change, with_extra_nodes
from topologies.operations.converge.wait_until_settled import await_settled
from topologies.plan.nodes import TEMPORARY_REPLICA
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.progress import Report

PRIORITY_MARGIN = 10
"""Their `replica-priority` is so much higher, so that a sentinel promotes one of the others as long as there is one."""
HIGHEST_PRIORITY = 2**31 - 1


@dataclass(frozen=True)
class Surge:
    """The temporary replicas that a stack may have, and the image that they run."""

    nodes: tuple[NodeEntry, ...] = ()
    image: str = ""

    def existing(self, containers: Containers) -> tuple[NodeEntry, ...]:
        """Those that exist now."""
        return tuple(node for node in self.nodes if is_temporary(containers, node))


def is_temporary(containers: Containers, node: NodeEntry) -> bool:
    """Whether the container of `node` is one that this module made."""
    found = containers.inspect(node)
    return found is not None and TEMPORARY_REPLICA in (found["Config"].get("Labels") or {})


def add_temporary_replicas(access: Access, surge: Surge, report: Report, gone: Addresses = frozenset()) -> None:
    """Create the temporary replicas that are missing, and wait until all are in sync.

    A node that is still to leave the stack and has the same name takes the place of one. `gone` are addresses of nodes that have
    left. Raises CheckFailed when one does not start (then all new ones are removed), and what `reach_shape` raises.
    """
    engine = Containers(access.inventory)
    missing = [node for node in surge.nodes if engine.inspect(node) is None]
    inventory = with_extra_nodes(access.inventory, (*surge.existing(engine), *missing))
    whole = access.model_copy(update={"inventory": inventory})
    containers = Containers(inventory)
    if missing:
        _switch_encryption(access, surge.existing(engine), report, gone)
        report(f"{_names(missing)} join{'s' if len(missing) == 1 else ''} as temporary replica{'s' if len(missing) > 1 else ''}")
        _make(containers, access.inventory, missing, surge.image)
    with Fleet(whole) as fleet:
        if missing:
            _, problem = await_settled(fleet, containers, report, lambda observation: _silent(observation, missing))
            if problem:
                _remove(containers, missing)
                raise CheckFailed("a temporary replica with the new image does not work, so no node was replaced: ", problem)
        reach_shape(fleet, whole, report, gone=gone)
        if inventory.sentinels:
            last_choice = min(declared_priority(inventory) + PRIORITY_MARGIN, HIGHEST_PRIORITY)
            for node in missing:
                fleet.links[node.name].ask("CONFIG", "SET", "replica-priority", last_choice)


def _switch_encryption(access: Access, existing: Collection[NodeEntry], report: Report, gone: Addresses) -> None:
    """A new node uses the declared protocol from its start, so those of a cluster have to use it before."""
    present = access.model_copy(update={"inventory": with_extra_nodes(access.inventory, existing)})
    if present.inventory.topology == "cluster":
        with Fleet(present) as fleet:
            if switch_encryption(present, fleet, report):
                reach_shape(fleet, present, report, gone=gone)


def with_temporary_replicas(inventory: Inventory, change: Change, surge: Surge | None) -> Change:
    """The change, with existing temporary replicas among the nodes that leave."""
    if surge is None:
        return change
    known = {node.name for node in change.leaving}
    more = (node for node in surge.existing(Containers(inventory)) if node.name not in known)
    return replace(change, leaving=(*change.leaving, *more))


def remove_temporary_replicas(inventory: Inventory, nodes: Collection[NodeEntry], report: Report) -> None:
    """Remove the containers of those of `nodes` that are temporary; they have left the stack before."""
    if not nodes:
        return
    containers = Containers(inventory)
    gone = [node for node in nodes if is_temporary(containers, node)]
    _remove(containers, gone)
    if gone:
        report(f"{_names(gone)}, which stood in for the time of the replacement, {'is' if len(gone) == 1 else 'are'} gone again")


def temporary_primaries(inventory: Inventory) -> tuple[str, ...]:
    """Containers of temporary replicas that are primary, or were when they stopped. Their data goes with them."""
    found = Containers(inventory).labelled(TEMPORARY_REPLICA)
    return tuple(str(container.name) for container in found if is_primary(container, inventory.topology))


def remove_leftover_replicas(inventory: Inventory) -> None:
    """Remove what an interrupted `up` left of a stack that is being destroyed."""
    Containers(inventory).remove_labelled(TEMPORARY_REPLICA)


def _make(containers: Containers, inventory: Inventory, nodes: Collection[NodeEntry], image: str) -> None:
    pattern = next((node for node in inventory.data_nodes if containers.inspect(node)), None)
    if pattern is None:
        raise CheckFailed(f"no data node of stack {inventory.stack} has a container, so no temporary replica can be made like it")
    engine = inventory.declared.engine
    for node in nodes:
        containers.make_like(pattern, node, image, engine.user or engine.name, TEMPORARY_REPLICA)


def _remove(containers: Containers, nodes: Collection[NodeEntry]) -> None:
    for node in nodes:
        containers.remove(node)


def _silent(observation: Observation, nodes: Collection[NodeEntry]) -> str | None:
    return next((state.problem for node in nodes if not (state := observation.of(node.name)).reachable), None)


def _names(nodes: Collection[NodeEntry]) -> str:
    return ", ".join(node.name for node in nodes)
