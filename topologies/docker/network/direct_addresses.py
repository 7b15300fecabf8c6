"""Lets programs on the Docker host reach a stack at the containers' own addresses, which is about twice as fast.

Docker passes every byte of a port that is published on loopback through its process `docker-proxy`. Where the stack's network is
a bridge of this machine, a program can connect to the same address as that process does. The published ports stay as they are.
"""

import logging
from collections.abc import Mapping
from contextlib import closing
from ipaddress import IPv4Network, ip_address
from typing import Any

from docker.errors import DockerException

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.host_network import read_routes
from topologies.docker.engine.location import is_engine_remote, is_in_container
from topologies.docker.engine.virtual_machine import hides_containers
from topologies.errors import Unreachable
from topologies.remedies import Message, Remedy, advised
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory
from topologies.util.addresses import split_address

ANSWER_SECONDS = 2
BRIDGE_ID_LENGTH = 12
"""Docker names the bridge of a network `br-` and so many characters of the network's id."""

log = logging.getLogger(__name__)


def fastest_connection(connection: Mapping[str, Any], inventory: Inventory) -> dict[str, Any]:
    """The output `connection`, with the containers' own addresses under `host` if this machine reaches them."""
    if _is_published_on_loopback(inventory) and is_bridge_of_this_machine(inventory):
        return with_direct_addresses(connection, inventory)
    return dict(connection)


def _is_published_on_loopback(inventory: Inventory) -> bool:
    """Other addresses bypass the proxy anyway. With `announce`, a cluster would send its clients back to the published ports."""
    return not (inventory.is_on_hosts or inventory.announced_name) and ip_address(inventory.nodes[0].host).is_loopback


def is_bridge_of_this_machine(inventory: Inventory) -> bool:
    """Whether this machine routes the stack's subnet into that very network.

    An answer at a node's address would prove nothing: another Docker engine or a VPN may use the same subnet. There is no such
    route with Docker Desktop, Podman, a rootless or a remote engine.
    """
    subnet = IPv4Network(inventory.network.subnet)
    interfaces = {route.interface for route in read_routes() if route.hides(subnet)}
    if len(interfaces) != 1:
        return False
    try:
        with closing(docker_client(LOCAL_HOST, ANSWER_SECONDS)) as client:
            network = client.api.inspect_network(inventory.network.name)
    except (Unreachable, DockerException, OSError) as error:
        log.info("showing the published ports, because the network %s cannot be inspected: %s", inventory.network.name, error)
        return False
    return interfaces == {f"br-{network['Id'][:BRIDGE_ID_LENGTH]}"}


def require_route_from_container(stack: str, subnet: str) -> None:
    """Raise Unreachable in a container that has no way to nodes which publish no port."""
    if (
        is_in_container()
        and is_engine_remote()
        and not any(route.subnet.overlaps(IPv4Network(subnet)) for route in read_routes())
    ):
        raise Unreachable(
            f"stack {stack} publishes no port, and this command runs in a container outside its network {subnet}",
            Remedy.UP(stack, "--set", "network.publish=true", when="to reach it through a tunnel"),
        )


def with_direct_addresses(connection: Mapping[str, Any], inventory: Inventory) -> dict[str, Any]:
    """The output `connection` with each published port under `host` replaced by the address that it leads to. Pure."""
    containers = [(node.host, node.address, dict(node.published)) for node in inventory.nodes]
    containers += [(entry.host, entry.address, entry.published) for entry in inventory.endpoints]
    behind = {
        f"{host}:{outside}": f"{address}:{inside}" for host, address, ports in containers for inside, outside in ports.items()
    }

    def direct(name: str, value: Any) -> Any:
        if name in ("url", "read_url"):
            login, _, rest = value.rpartition("@")
            place, _, database = rest.partition("/")
            return f"{login}@{behind.get(place, place)}/{database}"
        if name == "address_remap":  # an entry that leads to itself stays, because programs look every node up
            return {announced: behind.get(place, place) for announced, place in value.items()}
        if name in ("nodes", "sentinels", "startup_nodes"):
            published = (f"{host}:{int(port)}" for host, port in value)  # Pulumi's state may hold a port as 6379.0
            return [list(split_address(behind.get(place, place))) for place in published]
        return value

    changed = {**connection, "host": {name: direct(name, value) for name, value in connection["host"].items()}}
    if "plaintext" in connection:
        changed["plaintext"] = with_direct_addresses(connection["plaintext"], inventory)
    return changed


def address_warning(inventory: Inventory, for_sentinel_clients: bool = False) -> Message | None:
    """Why a stock client on this machine cannot use the stack's address, and what helps; None if it can."""
    is_redirected = inventory.topology == "cluster" and not inventory.announces_published_ports
    asks_sentinels = inventory.topology == "sentinel" and (for_sentinel_clients or not inventory.endpoints)
    if inventory.is_on_hosts or not (is_redirected or asks_sentinels) or not hides_containers():
        return None
    stack = inventory.stack
    reason = f"on this machine cannot connect: it is sent to addresses in {inventory.network.subnet}, which only containers reach"
    if is_redirected:
        announce = Remedy.UP(stack, "--set", "network.announce=localhost", when="after that")
        return advised(f"a cluster client {reason}", Remedy.DOWN(stack, when="to change that and keep the data"), announce)
    if inventory.endpoints:
        return advised(f"a Sentinel client {reason}; use REDIS_URL, which follows failovers")
    return advised(f"a Sentinel client {reason}", Remedy.UP(stack, "--set", "endpoint={}", when="for one URL that works"))
