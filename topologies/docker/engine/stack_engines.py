"""Clients of the Docker engines on which a stack runs."""

import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from topologies.docker.engine.docker_client import TIMEOUT_SECONDS, docker_client
from topologies.errors import Unreachable
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory, NodeEntry

SILENT_SECONDS = 10.0
"""An engine that did not answer is not asked again for this time, so that a lost host costs one time-out and not one per node."""


class StackEngines:
    """One client for each Docker host, opened when it is needed. Every access may raise Unreachable."""

    def __init__(self, inventory: Inventory, timeout_seconds: int = TIMEOUT_SECONDS) -> None:
        self._inventory = inventory
        self._timeout_seconds = timeout_seconds
        self._clients: dict[str, Any] = {}
        self._silent: dict[str, tuple[float, Unreachable]] = {}
        self._connecting: dict[str, threading.Lock] = defaultdict(threading.Lock)

    def of(self, node: NodeEntry) -> Any:
        """The engine that runs the container of a node."""
        return self.on(node.docker_host)

    def reconnect(self) -> None:
        """Open new connections from now on: those to a machine that has lost its power lead nowhere."""
        self._clients.clear()
        self._silent.clear()

    def __iter__(self) -> Iterator[Any]:
        """All engines of the stack."""
        return (self.on(name) for name in self._inventory.docker_hosts)

    @property
    def helper(self) -> Any:
        """The engine for containers that belong to no node, such as clients of a drill."""
        return self.on(self._inventory.helper_host)

    def absent(self, nodes: Iterable[NodeEntry]) -> list[NodeEntry]:
        """Nodes whose container does not exist."""
        wanted = list(nodes)
        found = {
            (host, name.lstrip("/"))
            for host in {node.docker_host for node in wanted}
            for entry in self.on(host).api.containers(all=True)
            for name in entry["Names"]
        }
        return [node for node in wanted if (node.docker_host, node.container) not in found]

    def on(self, docker_host: str) -> Any:
        """The engine of a host of the stack, or with LOCAL_HOST the one that this environment uses."""
        with self._connecting[docker_host]:
            return self._clients.get(docker_host) or self._connect(docker_host)

    def _connect(self, docker_host: str) -> Any:
        asked, error = self._silent.get(docker_host, (0.0, None))
        if error is not None and time.monotonic() - asked < SILENT_SECONDS:
            raise error
        address = LOCAL_HOST if docker_host == LOCAL_HOST else self._inventory.engine_address(docker_host)
        try:
            found = docker_client(address, self._timeout_seconds)
        except Unreachable as error:
            self._silent[docker_host] = time.monotonic(), error
            raise
        self._clients[docker_host] = found
        return found
