"""The containers in the stack's network in which the processes of a drill run."""

from dataclasses import dataclass

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Mount, run_command
from topologies.docker.engine.docker_cli import exec_command
from topologies.drills.faults.containers import HELPER_IMAGE, PURPOSE
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.stack.runs import this_run

MAIN_OCTET, SIDE_OCTET, WATCHER_OCTET = 249, 250, 251
"""Last part of the addresses of these containers. Docker gives the lowest ones to applications, and nodes have the others up to
248 (249 would be the fifth node of shard 48)."""
CUT_OFF = "cut-off"
"""The side of the network on which clients are cut off together with a primary."""
SHARED_FOLDER = "/shared"
MEMORY_MB, TMP_MB = 512, 64
CLIENT_MB, CLIENT_NODE_MB = 5, 0.05
"""What a client of a cluster has in memory, and how much more for each node: redis-py keeps every slot and an object for each
node, and both a second time while it learns who is primary now."""


@dataclass(frozen=True)
class ClientContainer:
    """A container that is started for a process. `shared_volume` is mounted at SHARED_FOLDER.

    `engine` is the address of the engine on `docker_host`. The container's own address is fixed, because one that Docker chooses
    could be that of a node that is down.
    """

    stack: str
    network: str
    address: str
    name: str
    shared_volume: str | None = None
    docker_host: str = LOCAL_HOST
    engine: str = LOCAL_HOST
    memory_mb: int = MEMORY_MB

    def command(self) -> list[str]:
        """The command that starts it with a Python program."""
        description = ContainerDescription(
            image=HELPER_IMAGE,
            command=["python3", "-c"],
            labels=owned_objects.labels(PURPOSE, self.stack),
            name=self.name,
            mounts=[Mount(self.shared_volume, SHARED_FOLDER, writable=True)] if self.shared_volume else [],
            network=self.network,
            address=self.address,
            memory_mib=self.memory_mb,
            tmp_mib=TMP_MB,
            stop_seconds=1,
        )
        return run_command(description, self.engine)

    @property
    def once_started(self) -> "StartedContainer":
        return StartedContainer(self.name, self.engine)


@dataclass(frozen=True)
class StartedContainer:
    """The place for a further process in a container that runs already."""

    name: str
    engine: str = LOCAL_HOST

    def command(self) -> list[str]:
        return [*exec_command(self.name, self.engine), "python3", "-c"]


def client_container(
    inventory: Inventory, part: str, octet: int, shared_volume: str | None = None, clients: int = 0
) -> ClientContainer:
    """A container for one `part` of the load, with enough memory for its `clients`."""
    network = inventory.network
    address = network.address(octet)
    name = f"redis-{inventory.stack}-drill-{part}-{this_run().process}"
    host = inventory.helper_host
    memory = MEMORY_MB + round(clients * (CLIENT_MB + CLIENT_NODE_MB * len(inventory.nodes)))
    return ClientContainer(
        inventory.stack, network.name, address, name, shared_volume, host, inventory.engine_address(host), memory
    )


def cut_off_container(inventory: Inventory) -> ClientContainer:
    return client_container(inventory, CUT_OFF, SIDE_OCTET)


def slow_consumer_container(inventory: Inventory) -> ClientContainer:
    """No drill has both slow consumers and clients that are cut off, so they share an address."""
    return client_container(inventory, "slow-consumer", SIDE_OCTET)


def as_node(container: ClientContainer, beside: NodeEntry) -> NodeEntry:
    """A client container as a target of network faults, on the same side as a node."""
    name = f"clients at {container.address}"
    return beside.model_copy(
        update={"name": name, "container": container.name, "address": container.address, "docker_host": container.docker_host}
    )
