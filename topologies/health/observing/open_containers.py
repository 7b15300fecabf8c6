"""The containers of a stack that other machines can connect to, although it publishes its ports on loopback only."""

from collections.abc import Iterator, Mapping
from typing import Any

from docker.errors import NotFound

from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.plan.nodes import ONE_HOP, is_for_this_machine
from topologies.remedies import Message, Remedy, advised
from topologies.stack.inventory import Inventory
from topologies.util import one_hop


def is_open(inspection: Mapping[str, Any]) -> bool:
    """Whether a container of the toolkit answers other machines if its Docker engine forwards their packets. Pure."""
    settings = inspection["HostConfig"]
    if settings["NetworkMode"] == "host":  # it listens on the host's own loopback address
        return False
    variables = {entry.partition("=")[0] for entry in inspection["Config"].get("Env") or ()}
    has_one_hop = ONE_HOP.items() <= (settings.get("Sysctls") or {}).items()
    return not (has_one_hop or one_hop.VARIABLE in variables)


def open_servers(client: Any, inventory: Inventory) -> Iterator[str]:
    """The names of the open nodes and endpoints. Raises docker's APIError."""
    if not (is_for_this_machine(inventory.declared) and forwards_from_neighbours(client.info())):
        return
    containers = {node.name: node.container for node in inventory.nodes}
    containers |= {entry.name: entry.container for entry in inventory.endpoints}
    for name, container in containers.items():
        try:
            inspection = client.api.inspect_container(container)
        except NotFound:
            continue
        if is_open(inspection):
            yield name


def describe_open(names: list[str], inventory: Inventory) -> Message:
    """What is wrong, and how to close these containers."""
    stack = inventory.stack
    reason = f"this Docker engine lets other machines in its network segment connect to {', '.join(names)}"
    if inventory.replicas or inventory.declared.persistence.policy != "none":
        return advised(reason, Remedy.UP(stack, when="to replace each by a container that they cannot reach"))
    return advised(
        f"{reason}. Only a new container is closed to them, and `up` keeps a node that has the only copy of its data in memory",
        Remedy.UP(stack, "--set", "persistence.policy=aof", when="to save the data", then="`up` once more"),
        Remedy.UP_WITH_LOSS(stack, when="if the data is not needed"),
    )
