"""How the containers of a stack differ from what its spec asks for: image, limits, hardening, addresses, mounts."""

from collections.abc import Collection, Iterator

from docker.errors import APIError

from topologies.errors import Unreachable
from topologies.health.container_comparison import declared_container, live_container
from topologies.health.drift import STATUS, Drift
from topologies.hosts.node_containers import Containers
from topologies.plan.nodes import LABEL_PREFIX
from topologies.stack.inventory import Inventory, NodeEntry


def container_drift(inventory: Inventory, answering: Collection[str] | None = None) -> Iterator[Drift]:
    """Containers that are not as the spec asks for them: all, or only those of the nodes that are `answering`."""
    containers = Containers(inventory)
    for node in inventory.nodes:
        if answering is not None and node.name not in answering:
            continue
        try:
            yield from _drift_of(containers, node, is_answering=answering is not None)
        except (Unreachable, APIError) as error:
            yield Drift(node.name, "container", "as declared", f"not known: {error}", STATUS, is_known=False)


def _drift_of(containers: Containers, node: NodeEntry, is_answering: bool) -> Iterator[Drift]:
    inspection = containers.inspect(node)
    if inspection is not None:
        declared, live = declared_container(containers.inventory, node), live_container(inspection)
        yield from (Drift(node.name, fact, wanted, live[fact]) for fact, wanted in declared.items() if live[fact] != wanted)
        return
    renamed = next(containers.labelled(f"{LABEL_PREFIX}.node={node.name}"), None)
    if renamed is None and is_answering:
        raise Unreachable("the servers answer, but do not run on the Docker engine that this environment uses")
    yield Drift(node.name, "container", node.container, renamed.name if renamed else "missing")
