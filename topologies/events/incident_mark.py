"""Reads the mark with which a node shows that its records have a crash or a failover (topologies/node/events.sh)."""

from datetime import datetime
from typing import Any

from docker.utils import decode_json_header

from topologies.docker.containers.node_containers import DATA

INCIDENT = f"{DATA}/events/incident"


def last_incident(client: Any, container: str) -> float:
    """When a node has last noted a crash or a change of role that may be unplanned; 0 if never. It reads no file."""
    api = client.api
    url = f"{api.base_url}/v{api.api_version}/containers/{container}/archive"
    answer = api.head(url, params={"path": INCIDENT}, timeout=api.timeout)
    stat = answer.headers.get("X-Docker-Container-Path-Stat")
    return datetime.fromisoformat(decode_json_header(stat)["mtime"]).timestamp() if stat else 0.0
