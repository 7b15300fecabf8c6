"""The process that watches roles: it asks every node itself, many times a second, and records changes.

It speaks the protocol of `client_agent.py`: settings on the first line, then `clock`, `start`, `quit`.
"""

import json
import math
import sys
import threading
import time
from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle
from typing import Any

import redis

from topologies.drills.events import Marker, Replicas, Role, RoleWord, encode
from topologies.drills.load.client_agent import FLUSH_SECONDS, answer, serve, write_all
from topologies.drills.load.heartbeat import Heartbeat
from topologies.servers.connect import open_client
from topologies.servers.offset_history import OffsetHistory
from topologies.servers.timeouts import ROLE_WATCHER_TIMEOUTS, SENTINEL_EVENTS_TIMEOUTS, Timeouts

SHORTEST_PERIOD_SECONDS = 0.05
ROLES_PER_SECOND = 300
"""Most questions for a role to all nodes together: they take processor time from the clients and servers that are measured."""
VIEW_LINES_PER_SECOND = 3000
"""Most lines of CLUSTER NODES that are read from all nodes together. Each node's view has a line for every node."""
COUNT_REPLICAS_SECONDS = 0.25
REPEAT_SECONDS = 1.0
"""Replica counts are recorded when they change, and at least this often."""
MAX_LAG_SECONDS = 2
"""A replica that is further behind, or whose last report is older, does not count as in sync."""
SENTINEL_EVENTS: Mapping[str, RoleWord] = {"+sdown": "suspect", "+odown": "failed"}


@dataclass(frozen=True)
class WatchedNode:
    """A node to ask; `shard` 0 is a sentinel. `replicas` is how many replicas its shard should have."""

    name: str
    host: str
    port: int
    shard: int
    replicas: int = 0


@dataclass(frozen=True)
class WatcherSettings:
    """What the process gets on its first line."""

    nodes: tuple[WatchedNode, ...]
    cluster: bool
    username: str
    password: str = field(repr=False)
    ca: str = ""

    @classmethod
    def from_data(cls, data: Mapping[str, Any]) -> "WatcherSettings":
        return cls(**{**data, "nodes": tuple(WatchedNode(**node) for node in data["nodes"])})


def period_seconds(nodes: int) -> float:
    """The time between two questions to the same node."""
    return max(SHORTEST_PERIOD_SECONDS, nodes / ROLES_PER_SECOND)


def view_turns(position: int, nodes: int) -> Iterator[bool]:
    """For each period, whether the node at `position` is asked for its view of the cluster.

    In a large cluster nodes take turns. That finds a failure as soon, because the first node that knows it tells all others.
    """
    periods = math.ceil(nodes * nodes / (VIEW_LINES_PER_SECOND * period_seconds(nodes)))
    return cycle(period == position % periods for period in range(periods))


class ReplicaCounter:
    """How many replicas of a primary are in sync: counted a few times a second, recorded when it changes."""

    def __init__(self) -> None:
        self._counted_at = 0.0
        self._recorded_at = 0.0
        self._in_sync: int | None = None
        self._history = OffsetHistory()

    def count(self, client: Any) -> int | None:
        """The count, if it is time to record one."""
        now = time.monotonic()
        if now - self._counted_at < COUNT_REPLICAS_SECONDS:
            return None
        self._counted_at = now
        info = client.info("replication")
        self._history.note(info["master_repl_offset"], now)
        in_sync = replicas_in_sync(info, self._history, now)
        if in_sync == self._in_sync and now - self._recorded_at < REPEAT_SECONDS:
            return None
        self._in_sync, self._recorded_at = in_sync, now
        return in_sync


class RoleWatcher:
    """A thread for each node, and the lines that they recorded."""

    def __init__(self, settings: WatcherSettings) -> None:
        self._settings = settings
        self._ended = threading.Event()
        self._lines: deque[str] = deque()
        self._by_address = {node.host: node for node in settings.nodes}
        self._origin = 0

    def start(self, origin: int) -> dict[str, Any]:
        self._origin = origin
        for position, node in enumerate(self._settings.nodes):
            turns = view_turns(position, len(self._settings.nodes))
            job = partial(self._watch_data_node, turns=turns) if node.shard else self._watch_sentinel
            threading.Thread(target=job, args=(node,), name=node.name, daemon=True).start()
        Heartbeat("watcher", origin, self._ended, self._lines.append).start()
        threading.Thread(target=self._flush_regularly, daemon=True).start()
        return {"watched": len(self._settings.nodes)}

    def renew(self, settings: Mapping[str, Any]) -> dict[str, Any]:
        """For the next connections; those that are open go on."""
        self._settings = WatcherSettings.from_data(settings)
        return {}

    def end(self) -> None:
        self._ended.set()
        self.flush()

    def _flush_regularly(self) -> None:
        while not self._ended.wait(FLUSH_SECONDS):
            self.flush()

    def flush(self) -> None:
        waiting = [self._lines.popleft() for _ in range(len(self._lines))]
        if waiting:
            write_all("".join(f"{line}\n" for line in waiting).encode())

    def _record(self, marker: Marker) -> None:
        self._lines.append(encode(marker))

    def _now(self) -> int:
        return time.monotonic_ns() - self._origin

    def _connect(self, node: WatchedNode, timeouts: Timeouts) -> Any:
        settings = self._settings
        port = next(one.port for one in settings.nodes if one.name == node.name)
        return open_client((node.host, port), settings.username, settings.password, timeouts, settings.ca, decode_responses=True)

    def _watch_data_node(self, node: WatchedNode, turns: Iterator[bool]) -> None:
        """Its role, what it says about the state of others, and its replicas while it is primary."""
        client = self._connect(node, ROLE_WATCHER_TIMEOUTS)
        recorded_role: RoleWord | None = None
        failing: dict[str, RoleWord] = {}
        replicas = ReplicaCounter()
        period = period_seconds(len(self._settings.nodes))
        while not self._ended.is_set():
            began = time.monotonic()
            try:
                role: RoleWord = "primary" if client.execute_command("ROLE")[0] == "master" else "replica"
                if self._settings.cluster and next(turns):
                    failing = self._record_failing(node, failing, client.execute_command("CLUSTER NODES"))
                if role == "primary" and (in_sync := replicas.count(client)) is not None:
                    self._record(Replicas(self._now(), node.shard, in_sync, node.replicas))
            except (redis.RedisError, OSError, ValueError, IndexError, KeyError):
                role = "down"
                client.close()
                client = self._connect(node, ROLE_WATCHER_TIMEOUTS)
            if role != recorded_role:
                recorded_role = role
                self._record(Role(self._now(), node.name, node.shard, role, node.name))
            self._ended.wait(max(0.0, period - (time.monotonic() - began)))

    def _record_failing(self, observer: WatchedNode, before: Mapping[str, RoleWord], reply: Any) -> dict[str, RoleWord]:
        """Record which nodes `observer` newly suspects or calls failed; returns all that it does."""
        now: dict[str, RoleWord] = {}
        for address, flags in node_flags(reply):
            node = self._by_address.get(address.rpartition(":")[0])
            if node is None or node is observer or "fail" not in flags:
                continue
            now[node.name] = "suspect" if "fail?" in flags else "failed"
            if before.get(node.name) != now[node.name]:
                self._record(Role(self._now(), node.name, node.shard, now[node.name], observer.name))
        return now

    def _watch_sentinel(self, node: WatchedNode) -> None:
        """What a sentinel publishes about the primary."""
        while not self._ended.is_set():
            try:
                channel = self._connect(node, SENTINEL_EVENTS_TIMEOUTS).pubsub()
                channel.psubscribe(*SENTINEL_EVENTS)
                while not self._ended.is_set():
                    message = channel.get_message(timeout=0.5)
                    if message and message["type"] == "pmessage":
                        self._record_event(node, SENTINEL_EVENTS[message["channel"]], message["data"])
            except (redis.RedisError, OSError):
                self._ended.wait(COUNT_REPLICAS_SECONDS)

    def _record_event(self, sentinel: WatchedNode, role: RoleWord, text: str) -> None:
        """The text is `master <service> <host> <port> …`, or about a replica or a sentinel, which are irrelevant here."""
        parts = text.split()
        if len(parts) >= 4 and parts[0] == "master":
            node = self._by_address.get(parts[2])
            if node is not None:
                self._record(Role(self._now(), node.name, node.shard, role, sentinel.name))


def node_flags(reply: Any) -> list[tuple[str, str]]:
    """Address and flags of every node in a reply to CLUSTER NODES, as text or as redis-py parses it."""
    if isinstance(reply, dict):
        return [(address.partition("@")[0], str(fields["flags"])) for address, fields in reply.items()]
    lines = (line.split(" ", 3) for line in str(reply).splitlines())
    return [(parts[1].partition("@")[0], parts[2]) for parts in lines if len(parts) > 2]


def replicas_in_sync(info: Mapping[str, Any], history: OffsetHistory, now: float) -> int:
    """How many replicas are online, have reported lately, and are not behind."""
    count = 0
    for name, replica in info.items():
        if not name.startswith("slave") or not isinstance(replica, dict) or replica.get("state") != "online":
            continue
        silent_seconds = int(replica["lag"])
        if max(silent_seconds, history.lag_seconds(int(replica["offset"]), now)) <= MAX_LAG_SECONDS:
            count += 1
    return count


def main() -> None:
    """Serve commands until standard input ends."""
    watcher = RoleWatcher(WatcherSettings.from_data(json.loads(sys.stdin.readline())))
    answer({"ready": True})
    serve(
        {
            "start": lambda command: watcher.start(command["origin"]),
            "renew": lambda command: watcher.renew(command["settings"]),
        }
    )
    watcher.end()


if __name__ == "__main__":
    main()
