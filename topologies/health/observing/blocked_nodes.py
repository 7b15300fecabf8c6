"""Finds servers that run but serve nobody. From outside they look dead, and neither `up` nor a takeover helps."""

import logging
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass

from docker.errors import DockerException

from topologies.docker.containers.node_containers import Containers, run_script
from topologies.docker.engine.docker_client import docker_client
from topologies.endpoint.bounds import ENDPOINT_MARGIN
from topologies.errors import ToolkitError
from topologies.health.observing.observation import Observation
from topologies.health.observing.obstacles import Obstacle, drops_connections, obstacle_in
from topologies.servers.node_connections import endpoint
from topologies.stack.endpoint_entry import EndpointEntry
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.tcp_sockets import ESTABLISHED, LISTEN, parse_sockets

NAMED_ADDRESSES = 3
DOCKER_SECONDS = 5

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class BlockedNode:
    """`command` is SCRIPT or FUNCTION, whichever can kill what runs. With `has_dead_clients`, no application is to blame."""

    node: str
    obstacle: Obstacle
    text: str
    command: str = ""
    has_dead_clients: bool = False


def blocked_nodes(observation: Observation, inventory: Inventory) -> Iterator[BlockedNode]:
    for state in observation.nodes:
        node, error = inventory.node(state.name), state.problem or ""
        if (obstacle := obstacle_in(error)) is Obstacle.SCRIPT:
            command = "FUNCTION" if "FUNCTION KILL" in error else "SCRIPT"
            yield BlockedNode(node.name, obstacle, f"{node.name} is blocked by a script that does not end", command)
            continue
        is_crowded = obstacle is Obstacle.MAXCLIENTS or (state.was_dropped and drops_connections(endpoint(node)))
        if is_crowded and ((clients := _clients(node, inventory)) or obstacle):
            yield BlockedNode(node.name, Obstacle.MAXCLIENTS, _crowded(node.name, inventory, clients))


def full_endpoints(observation: Observation, inventory: Inventory, misrouted: Mapping[str, str]) -> Iterator[BlockedNode]:
    """The `misrouted` endpoints that have no connection to give. With TLS they cannot say so, and clients are counted."""
    primaries = [inventory.node(node.name) for node in observation.nodes if node.is_primary]
    for entry in (entry for entry in inventory.endpoints if entry.name in misrouted):
        own = _clients_of(inventory, entry.docker_host, entry.container, [listener.port for listener in entry.listeners])
        of_primary = _clients(primaries[0], inventory)
        is_crowded = max((own or Counter()).total(), of_primary.total()) >= inventory.declared.limits.maxclients - ENDPOINT_MARGIN
        if is_crowded or obstacle_in(misrouted[entry.name]) is Obstacle.MAXCLIENTS:
            yield full_endpoint(entry, inventory, own, of_primary)


def full_endpoint(entry: EndpointEntry, inventory: Inventory, own: Counter[str] | None, of_primary: Counter[str]) -> BlockedNode:
    """Say who holds the connections, given the clients of the endpoint (None if unknown) and those of the primary. Pure."""
    if own is None:
        return BlockedNode(entry.name, Obstacle.MAXCLIENTS, _crowded(entry.name, inventory, of_primary))
    if 2 * own.total() >= of_primary.total():
        return BlockedNode(entry.name, Obstacle.MAXCLIENTS, _crowded(entry.name, inventory, own))
    # A close that is lost in a network outage reaches the server only with its next keepalive, after up to five minutes.
    dead = of_primary[entry.address] - own.total()
    if 2 * dead > of_primary.total():
        text = f"{entry.name} rejects new connections, because the primary still holds {dead} that {entry.name} has closed"
        return BlockedNode(entry.name, Obstacle.MAXCLIENTS, text, has_dead_clients=True)
    return BlockedNode(entry.name, Obstacle.MAXCLIENTS, _crowded(entry.name, inventory, of_primary))


def _crowded(name: str, inventory: Inventory, clients: Counter[str]) -> str:
    text = f"{name} rejects new connections, because it has as many as maxclients allows"
    for address, count in clients.most_common(NAMED_ADDRESSES):
        if count * 10 < max(clients.values()):
            break
        source = (
            "from the Docker host, or through its published port"
            if address == inventory.network.address(1)
            else f"from {address}"
        )
        text += f"; {count} of {clients.total()} come {source}"
    return text


def _clients(node: NodeEntry, inventory: Inventory) -> Counter[str]:
    try:
        return clients_in(Containers(inventory).run(node, "cat /proc/net/tcp"), (node.plain_port, node.tls_port, node.port))
    except ToolkitError as error:
        log.info("the connections of %s are unknown: %s", node.name, error)
        return Counter()


def _clients_of(inventory: Inventory, docker_host: str, container: str, ports: Iterable[int]) -> Counter[str] | None:
    try:
        with closing(docker_client(inventory.engine_address(docker_host), DOCKER_SECONDS)) as client:
            code, table = run_script(client.containers.get(container), "cat /proc/net/tcp")
    except (ToolkitError, DockerException) as error:
        log.info("the connections of %s are unknown: %s", container, error)
        return None
    return None if code else clients_in(table, ports)


def clients_in(table: str, ports: Iterable[int]) -> Counter[str]:
    """Connections to `ports` by the client's address, from /proc/net/tcp; none unless a server listens there. Pure."""
    wanted = set(ports)
    sockets = [entry for entry in parse_sockets(table) if entry.local_port in wanted]
    if all(entry.state != LISTEN for entry in sockets):
        return Counter()
    return Counter(entry.remote_address for entry in sockets if entry.state == ESTABLISHED)
