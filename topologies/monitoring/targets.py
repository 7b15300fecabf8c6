"""Which servers of a stack are watched, under which address, and with which labels. Pure."""

from typing import Any

from topologies.monitoring.image import AGENT_PORT
from topologies.servers.node_connections import endpoint, helper_endpoint, inside_endpoint
from topologies.spec.fields.stack import LOOPBACK
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT, AGENT_OCTET, DISK_OCTET
from topologies.stack.inventory import Inventory, NodeEntry

USER = "monitor"
"""It may ask for states and statistics, not for keys or parameters; see `security/acl_rules.py`."""
DIAGNOSIS_SECONDS = 30
"""Between two diagnoses of a stack. An alert that follows from them must wait longer, or one look at a switchover raises it."""


def exporter_address(inventory: Inventory, node: NodeEntry) -> str:
    """Where redis_exporter reaches a node: inside the stack's network, which is on its machine, or at the published port.

    With TLS if the node has it.
    """
    host, port = endpoint(node) if inventory.is_on_hosts else inside_endpoint(node)
    return f"{'rediss' if node.tls_port else 'redis'}://{USER}@{host}:{port}"


def as_reached(inventory: Inventory, node: NodeEntry) -> NodeEntry:
    """The node with that same address in place of its published one."""
    if inventory.is_on_hosts:
        return node
    return node.model_copy(update={"host": node.address, "host_port": node.port, "published": ()})


def labels_of(inventory: Inventory, node: NodeEntry) -> dict[str, str]:
    """What every series of a node carries; the shard of sentinels is 0."""
    return {
        "stack": inventory.stack,
        "node": node.name,
        "shard": str(node.shard),
        "kind": node.kind,
        **({"docker_host": node.docker_host} if inventory.is_on_hosts else {}),
    }


def scrape_targets(inventory: Inventory) -> list[dict[str, Any]]:
    """The nodes in the format of Prometheus's file_sd_configs."""
    return [{"targets": [exporter_address(inventory, node)], "labels": labels_of(inventory, node)} for node in inventory.nodes]


def endpoint_targets(inventory: Inventory) -> list[dict[str, Any]]:
    """The write address of each endpoint in the same format. Only the agent asks there, for the role of the node behind it."""
    scheme = "rediss" if inventory.tls else "redis"
    targets = []
    for entry in inventory.endpoints:
        host, port = entry.reach("write", in_network=not inventory.is_on_hosts)
        labels = {"stack": inventory.stack, "node": entry.name, "kind": "endpoint"}
        targets.append({"targets": [f"{scheme}://{USER}@{entry.address or host}:{port}"], "labels": labels})
    return targets


def diagnosis_targets(inventory: Inventory) -> list[dict[str, Any]]:
    """The agent's diagnosis of the stack in the same format."""
    scrape = {"__metrics_path__": "/diagnosis", "__param_stack": inventory.stack, "__scrape_interval__": f"{DIAGNOSIS_SECONDS}s"}
    return [{"targets": [f"{LOOPBACK}:{AGENT_PORT}"], "labels": {**scrape, "stack": inventory.stack}}]


def backup_targets(inventory: Inventory) -> list[dict[str, Any]]:
    """The backup agent in the same format; nothing for a stack without one."""
    if not inventory.declared.backup.needs_agent:
        return []
    address = f"{inventory.network.address(AGENT_OCTET)}:{AGENT_METRICS_PORT}"
    if inventory.is_on_hosts:
        address = f"{LOOPBACK}:{helper_endpoint(inventory.nodes[0], AGENT_OCTET)[1]}"
    return [{"targets": [address], "labels": {"stack": inventory.stack}}]


def disk_targets(inventory: Inventory) -> list[dict[str, Any]]:
    """The disk reporter of each host in the same format; nothing for a stack on the engine of the monitoring container."""
    places = {node.docker_host: helper_endpoint(node, DISK_OCTET) for node in inventory.nodes if inventory.is_on_hosts}
    return [
        {"targets": [f"{address}:{port}"], "labels": {"stack": inventory.stack, "docker_host": host}}
        for host, (address, port) in places.items()
    ]
