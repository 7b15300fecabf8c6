"""Finds the forwarders that lead Compose projects to a stack. Compose owns them, so the toolkit only reads them."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from docker.errors import NotFound

from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import FORWARDER_LABEL
from topologies.remedies import Advice, Remedy


def find_forwarders(client: Any, stack: str) -> list[dict[str, Any]]:
    """What `docker inspect` says of each, running or not."""
    found = []
    for listed in client.api.containers(all=True, filters={"label": f"{FORWARDER_LABEL}={stack}"}):
        with suppress(NotFound):
            found.append(client.api.inspect_container(listed["Id"]))
    return found


def has_config_volume(forwarder: Mapping[str, Any]) -> bool:
    """Those of release 0.7.0 mount nothing."""
    return any(mount["Destination"] == CONFIG for mount in forwarder["Mounts"])


def renewal(labels: Mapping[str, str]) -> Advice:
    """How to replace the forwarder with these labels by a current one."""
    service, folder = labels["com.docker.compose.service"], labels["com.docker.compose.project.working_dir"]
    return Remedy.COMPOSE(labels[FORWARDER_LABEL], "--service", service, "--switch", first=f"go to {folder}")
