"""The nodes of a stack as testinfra hosts, for the fixture `redis_nodes`."""

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from testinfra.host import Host

from topologies.docker.engine.docker_context import use_docker_context
from topologies.docker.engine.engine_affinity import on_its_engine
from topologies.stack.find_project import find_project
from topologies.stack.inventory import Inventory
from topologies.verify.container_shell import ContainerShell


def deployed_inventory(name: str) -> Inventory:
    """Find a stack as `--stack` does. Raises ToolkitError if it is not up."""
    use_docker_context()
    return on_its_engine(find_project(name).stack(name)).access().inventory


@contextmanager
def node_hosts(inventory: Inventory) -> Iterator[dict[str, Host]]:
    """A host for each node, by its name. Commands run in the node's container, as the server's user."""
    with ExitStack() as held:
        hosts = {}
        for node in inventory.nodes:
            shell = ContainerShell(node.container, inventory.engine_address(node.docker_host))
            hosts[node.name] = Host(held.enter_context(closing(shell)))
        yield hosts
