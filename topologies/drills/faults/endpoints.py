"""The containers of a stack's endpoint as targets of faults."""

from collections.abc import Collection

from topologies.drills.faults.containers import StackContainers
from topologies.stack.inventory import NodeEntry


def endpoints_as_nodes(containers: StackContainers, hosts: Collection[str] | None = None) -> list[NodeEntry]:
    """All endpoints, or those on some Docker `hosts`. They count as part of the stack's only shard."""
    inventory, found = containers.inventory, []
    for entry in inventory.endpoints:
        if hosts is None or entry.docker_host in hosts:
            fields = {"name": entry.name, "container": entry.container, "docker_host": entry.docker_host}
            node = inventory.data_nodes[0].model_copy(update=fields)
            address = (
                entry.address or containers.of(node).attrs["NetworkSettings"]["Networks"][inventory.network.name]["IPAddress"]
            )
            found.append(node.model_copy(update={"address": address}))
    return found
