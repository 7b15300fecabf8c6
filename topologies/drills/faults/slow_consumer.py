"""Clients request large values and never read the replies. Without limits, the server buffers them until it runs out of
memory."""

import contextlib
from collections.abc import Mapping
from typing import Any

import redis

from topologies.drills.faults.fault import Declaration, Fault
from topologies.drills.faults.process import ensure_all_running
from topologies.drills.load.client_containers import slow_consumer_container
from topologies.drills.load.launcher import SLOW_CONSUMERS, ClientProcess, start_process
from topologies.drills.load.slow_consumer import CLIENT_NAME
from topologies.servers.node_connections import endpoint, inside_endpoint, node_client
from topologies.stack.inventory import NodeEntry
from topologies.util.byte_sizes import format_bytes

EFFECT_SECONDS = 20.0
UNLIMITED_BYTES = 1 << 30
"""How much is requested from a node whose container has no memory limit."""


class SlowConsumer(Fault):
    """The clients request twice as much as the memory of each target."""

    declaration = Declaration("slow-consumer", kind="slow")

    _process: ClientProcess | None = None
    _started: Mapping[str, str] = {}
    _key = ""
    _requested = 0

    def prepare(self) -> None:
        self._started = {node.name: self.containers.state(node)["StartedAt"] for node in self.targets}
        self._key = self.scene.probe_key(self.targets[0].shard)
        address_of = inside_endpoint if self.scene.clients_in_network else endpoint
        place = slow_consumer_container(self.access.inventory) if self.scene.clients_in_network else None
        settings = {
            "addresses": [list(address_of(node)) for node in self.targets],
            "username": "app",
            "password": self.access.credentials.password("app"),
            "key": self._key,
            "ca": self.access.inventory.ca,
        }
        self._process = start_process(settings, lambda _chunk: None, place, SLOW_CONSUMERS, "the slow clients")

    def inject(self) -> str:
        assert self._process is not None  # noqa: S101 - prepare comes first
        limits = [int(self.containers.of(node).attrs["HostConfig"]["Memory"]) for node in self.targets]
        self._requested = 2 * max(limits) or UNLIMITED_BYTES
        clients = self._process.ask("request", within=EFFECT_SECONDS, bytes=self._requested)["clients"]
        return f"{clients} clients requested {format_bytes(self._requested)} from {', '.join(self.names)} and read nothing"

    def evidence(self) -> str:
        return self.for_each_target("an effect of the slow clients", self._effect, EFFECT_SECONDS)

    def _effect(self, node: NodeEntry) -> str | None:
        """The server ended, closed the clients, or buffers what they requested."""
        if self._has_ended(node):
            return f"{node.name} ended"
        client = node_client(self.access, node, decode_responses=True)
        try:
            clients: list[dict[str, Any]] = client.client_list()
        except redis.RedisError:
            return None  # it ends at this moment
        finally:
            client.close()
        slow = [one for one in clients if one["name"] == CLIENT_NAME]
        if not slow:
            return f"{node.name} disconnected all slow clients"
        buffered = sum(int(one["omem"]) for one in slow)
        return f"{node.name} buffers {format_bytes(buffered)} for {len(slow)} clients" if buffered > self._requested / 2 else None

    def _has_ended(self, node: NodeEntry) -> bool:
        state = self.containers.state(node)
        return not state["Running"] or state["StartedAt"] != self._started[node.name]

    def ended_servers(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.targets if self._has_ended(node))

    def heal(self) -> str:
        process, self._process = self._process, None
        if process is not None:
            process.close()
            for node in self.targets:
                with contextlib.suppress(redis.RedisError):
                    node_client(self.access, node).delete(self._key)
        running = ensure_all_running(self.containers, self.targets)
        return f"the slow clients are gone, {running}"
