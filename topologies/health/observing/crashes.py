"""Reads why servers have died. Docker forgets that at a restart, so each node records it (topologies/node/crash.sh)."""

__lazy_modules__ = ["topologies.docker.volumes.volume_files"]

import logging
from collections.abc import Iterator
from dataclasses import dataclass

from docker.errors import DockerException

from topologies.docker.engine.stack_engines import StackEngines
from topologies.docker.volumes.volume_files import read_from
from topologies.errors import ToolkitError
from topologies.health.observing.observation import Observation
from topologies.stack.inventory import Inventory

RECENT_SECONDS = 3600
DOCKER_SECONDS = 5

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Crash:
    """`at` is a Unix time. `exceeded_bytes` is the container's memory limit if the kernel killed the server, and else 0."""

    node: str
    at: int
    signal: int
    exceeded_bytes: int


def recent_crashes(observation: Observation, inventory: Inventory) -> Iterator[Crash]:
    """The crashes of the last hour. A Docker host that does not answer is asked only once."""
    engines, silent_hosts = StackEngines(inventory, DOCKER_SECONDS), set()
    for node in inventory.data_nodes:
        info = observation.of(node.name).info
        if node.docker_host in silent_hosts or (info and info.uptime_seconds > RECENT_SECONDS):
            continue
        try:
            container = engines.of(node).containers.get(node.container)
            has_ended = container.attrs["RestartCount"] or container.status != "running"
            text = read_from(container, "crashes") if has_ended else None
        except (ToolkitError, DockerException, OSError) as error:
            log.info("whether %s has crashed is unknown: %s", node.name, error)
            if not isinstance(error, DockerException):
                silent_hosts.add(node.docker_host)
            continue
        yield from (crash for crash in parse_crashes(node.name, text or "") if observation.at - crash.at < RECENT_SECONDS)


def parse_crashes(node: str, text: str) -> list[Crash]:
    """A line that a full disk has cut short is left out. Pure."""
    rows = map(str.split, text.splitlines())
    return [Crash(node, *map(int, row)) for row in rows if len(row) == 3 and all(map(str.isdecimal, row))]
