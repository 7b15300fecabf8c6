"""Finds the containers of a stack that have a log: its nodes, endpoints and agents."""

import logging

from docker.errors import DockerException

from topologies.docker.containers.node_logs import StackContainer
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import Unreachable
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory
from topologies.stack.stack_config import PROJECT

log = logging.getLogger(__name__)


def declared_containers(inventory: Inventory) -> list[StackContainer]:
    """Those that the inventory names. They count even if they are gone."""
    nodes = [StackContainer(node.name, node.container, node.docker_host) for node in inventory.nodes]
    return [*nodes, *(StackContainer(entry.name, entry.container, entry.docker_host) for entry in inventory.endpoints)]


def all_containers(inventory: Inventory, engines: StackEngines) -> list[StackContainer]:
    """Also those that only their labels show. Agents of a stack on several hosts may run on this machine's engine."""
    found = {entry.container: entry for entry in declared_containers(inventory)}
    own = {"label": [f"{PROJECT}.stack={inventory.stack}", f"{PROJECT}.owner={inventory.owner}"]}
    for host in dict.fromkeys((*inventory.docker_hosts, LOCAL_HOST)):
        try:
            listed = engines.on(host).api.containers(all=True, filters=own)
        except (Unreachable, DockerException) as error:
            log.info("the containers on host %s are unknown: %s", host, error)
            continue
        for container in sorted(entry["Names"][0].lstrip("/") for entry in listed):
            if not container.endswith("-carrier"):  # It only holds a volume.
                found.setdefault(container, StackContainer(container.removeprefix(f"redis-{inventory.stack}-"), container, host))
    return list(found.values())
