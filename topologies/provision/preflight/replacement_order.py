"""Which existing nodes are replaced, and in which order, from the plan and from what exists on the engine. Pure."""

from collections import Counter
from collections.abc import Iterable

from topologies.docker.containers.node_description import node_description
from topologies.docker.containers.revision import is_outdated
from topologies.docker.engine.engine_state import EngineState
from topologies.plan.nodes import MODULES_LABEL, Plan, PlannedNode
from topologies.plan.stop_order import stop_order
from topologies.provision.preflight.existing_nodes import ShapeChange


def outdated_nodes(plan: Plan, hosts: Iterable[EngineState]) -> frozenset[str]:
    """The containers of nodes that must be replaced on the host where they are."""
    outdated = set()
    for host in hosts:
        for node in plan.on_host(host.docker_host).nodes:
            if is_outdated(node_description(plan, node), host):
                outdated.add(node.container)
    return frozenset(outdated)


def changes_engine(plan: Plan, host: EngineState) -> bool:
    """Whether a node on this Docker host runs another image or other modules than planned."""
    planned = {node.container: (host.images.get(plan.image), node.labels.get(MODULES_LABEL)) for node in plan.nodes}
    running = {found.name: (found.image_id, found.labels.get(MODULES_LABEL)) for found in host.containers}
    return any(running[name] != planned[name] for name in running.keys() & planned.keys())


def replacement_order(plan: Plan, state: EngineState) -> tuple[str, ...]:
    """Sort the existing containers into replacement order.

    A container counts as failed if it is stopped or its image differs from the majority's. Current roles are used where known.
    """
    found = {container.name: container for container in state.containers}
    nodes = [node for node in plan.replacement_order if node.container in found]
    image_of = {name: state.same_image.get(container.image_id, container.image_id) for name, container in found.items()}
    images = Counter(image_of[node.container] for node in nodes)
    common = images.most_common(1)[0][0] if images else ""

    def is_primary(node: PlannedNode) -> bool:
        return node.container in state.primaries if state.primaries else node.role == "primary"

    failed = [node.name for node in nodes if not found[node.container].running or image_of[node.container] != common]
    return tuple(node.container for node in stop_order(nodes, [node.name for node in nodes if is_primary(node)], failed))


def joining_problem(change: ShapeChange, state: EngineState) -> str | None:
    """Why image and modules cannot change in the same `up` in which nodes join; None when no node joins.

    A container is replaced only while the stack is as declared, but nodes join after the last replacement. A node whose volume
    was used is not new: its container was lost, or its replacement interrupted, and it comes back by itself.
    """
    used = {volume.name for volume in state.volumes if volume.identity}
    known = {volume.name for volume in state.volumes}
    names = [node.name for node in change.joining if node.volume not in (known if node.is_sentinel else used)]
    if not names:
        return None
    return (
        f"{', '.join(names)} would join in the same `up` in which other containers get a new image or modules, and "
        "that is possible only while the stack is as declared; undo one of the two changes, run `up`, then make it again"
    )
