"""The containers of a stack's endpoint as targets of faults."""

from collections.abc import Collection, Sequence

from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Declaration, Traits
from topologies.drills.faults.plan import FORMER_NAMES
from topologies.drills.faults.process import CrashRestart
from topologies.stack.inventory import Inventory, NodeEntry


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


class KillEndpoint(CrashRestart):
    """SIGKILL to the endpoint that the drill's clients use."""

    declaration = Declaration("kill-endpoint", kind="restart")
    traits = Traits()

    @property
    def name(self) -> str:
        """Reports have always shown it under the name of its base."""
        return FORMER_NAMES[CrashRestart.declaration.name]

    def aim(self, _chosen: Sequence[NodeEntry]) -> Sequence[NodeEntry]:
        return endpoints_as_nodes(self.containers, [self.containers.inventory.helper_host])

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        if not inventory.endpoints:
            return f"{drill} needs an endpoint, and {inventory.stack} has none; add `endpoint: {{}}` to its spec"
        return None
