"""Decides where the Docker engine is, seen from this process: here, or behind a loopback address of its own."""

import os
import socket
from collections.abc import Mapping
from contextlib import closing
from functools import cache
from ipaddress import ip_address
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from topologies.docker.engine.docker_client import SSH, address_of, docker_client, is_local
from topologies.errors import Unreachable

ANSWER_SECONDS = 5
CONTAINER_MARKS = (Path("/.dockerenv"), Path("/run/.containerenv"))
DEFAULT_BRIDGE = "docker0"


def is_in_container() -> bool:
    """Whether this process runs in a container of Docker, Podman or Kubernetes."""
    return any(mark.exists() for mark in CONTAINER_MARKS) or "KUBERNETES_SERVICE_HOST" in os.environ


def is_engine_remote() -> bool:
    """Whether 127.0.0.1 means another place to the chosen engine than to this process.

    That holds for an engine on another machine, and for the engine around the container in which this process runs.
    """
    address = address_of()
    if not (is_local(address) or _is_on_loopback(address)):
        return True
    return is_in_container() and not _shares_network(address)


def _is_on_loopback(address: str) -> bool:
    if address.startswith(SSH):
        return False
    try:
        return ip_address(socket.gethostbyname(urlsplit(address).hostname or "")).is_loopback
    except (OSError, ValueError):  # the name does not resolve, which the first request to the engine reports
        return False


def _shares_network(address: str) -> bool:
    """Whether this container has the engine's network: with host networking, or with the engine inside it or in its pod."""
    if any(name == DEFAULT_BRIDGE for _index, name in socket.if_nameindex()):
        return True
    info = engine_info(address)
    if not info:
        return True
    is_podman = "BuildahVersion" in info  # it has no bridge while no container runs
    return is_podman and info.get("Name") == socket.gethostname()


@cache
def engine_info(address: str) -> Mapping[str, Any]:
    """`docker info`, asked once. It is empty if the engine does not answer: whatever needs the engine reports that."""
    try:
        with closing(docker_client(address, ANSWER_SECONDS)) as client:
            info: Mapping[str, Any] = client.info()
    except Unreachable:
        return {}
    return info
