"""Reads the mark with which a node shows that its records have a crash or a failover (topologies/node/events.sh)."""

from typing import Any

from topologies.docker.containers.container_paths import modified_at
from topologies.docker.containers.node_containers import DATA

INCIDENT = f"{DATA}/events/incident"


def last_incident(client: Any, container: str) -> float:
    """When a node has last noted a crash or a change of role that may be unplanned; 0 if never. It reads no file."""
    marked = modified_at(client, container, INCIDENT)
    return marked.timestamp() if marked else 0.0
