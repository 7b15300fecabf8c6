"""Crashes of servers while every node is offered writes, so that a second primary would acknowledge some."""

import contextlib
import itertools
import threading
import time
from typing import NamedTuple

from redis.crc import key_slot

from tests.live.harness import Stack
from tests.live.outages import SETTLE_SECONDS, Outages
from tests.waiting import wait_until
from topologies.drills.faults.fault import Scene
from topologies.drills.faults.process_crash import CrashProcess
from topologies.drills.steady_state import current_slots
from topologies.errors import ToolkitError
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import Fleet
from topologies.servers.server_connection import Refused
from topologies.spec.failure_policy import EVERYSEC, REPLICATION_IN_FLIGHT

PAUSE_SECONDS = 0.01
BATCH = 5


class Write(NamedTuple):
    sent: float
    node: str
    value: str


class Crashes(Outages):
    def __init__(self, stack: Stack) -> None:
        super().__init__(stack)
        slots = current_slots(observe_stack(self.access), self.inventory) or {1: [(0, 16383)]}
        self.keys = {shard: _key_in(*ranges[0]) for shard, ranges in slots.items()}
        self.writes: dict[int, list[Write]] = {shard: [] for shard in slots}
        self.crashed: list[str] = []
        self._restarts: list[tuple[str, float]] = []
        """Nodes that came back with their own files, and when they were killed."""
        self._stop = threading.Event()

    @contextlib.contextmanager
    def under_load(self):
        threads = [threading.Thread(target=self._offer_writes, args=(node,)) for node in self.inventory.data_nodes]
        for thread in threads:
            thread.start()
        try:
            self.await_healthy()
            yield self
        finally:
            self._stop.set()
            for thread in threads:
                thread.join()

    def _offer_writes(self, node) -> None:
        numbers = itertools.count()
        with Fleet(self.access, [node]) as fleet:
            while not self._stop.wait(PAUSE_SECONDS):
                batch = [Write(time.monotonic(), node.name, f"{node.name}:{next(numbers)}") for _ in range(BATCH)]
                with contextlib.suppress(ToolkitError):  # not acknowledged
                    replies = fleet.links[node.name].try_all([("RPUSH", self.keys[node.shard], write.value) for write in batch])
                    accepted = [write for write, reply in zip(batch, replies, strict=True) if not isinstance(reply, Refused)]
                    self.writes[node.shard].extend(accepted)

    def writer(self, shard: int = 1) -> str:
        """The next node that acknowledges a write."""
        now, writes = time.monotonic(), self.writes[shard]
        wait_until("a write", lambda: "" if writes and writes[-1].sent > now else "none", SETTLE_SECONDS, PAUSE_SECONDS)
        return writes[-1].node

    def replicas(self, shard: int = 1) -> list[str]:
        primary = self.writer(shard)
        return [node.name for node in self.inventory.data_nodes if node.shard == shard and node.name != primary]

    def await_healthy(self) -> None:
        self.stack.wait_healthy(self.access, SETTLE_SECONDS)
        for name in self.data_nodes:
            self.await_node(name, lambda node: not node.unpromotable and not node.unconfirmed)

    def prepare(self, *names: str) -> None:
        CrashProcess(Scene(self.access), list(map(self.inventory.node, names))).prepare()

    @contextlib.contextmanager
    def crashing(self, *names: str):
        """Kill these nodes in the block. Afterwards the list has what their scripts said about it."""
        since, said = time.time(), []
        yield said
        self.crashed += names
        killed = time.monotonic()
        said += [self._await_outcome(name, since) for name in names]
        self._restarts += [(name, killed) for name, outcome in zip(names, said, strict=True) if "took over" not in outcome]

    def _await_outcome(self, name: str, since: float) -> str:
        def outcome() -> str:
            lines = self.stack.container(name).logs(since=since).decode(errors="replace").splitlines()
            return "\n".join(line for line in lines if "the server crashed" in line or "leaving the failover" in line)

        wait_until(f"the script of {name}", lambda: "" if "crashed" in outcome() else "silent", 30, 0.2)
        return outcome()

    def pauses(self) -> list[float]:
        """Seconds without writes at each change of primary."""
        pairs = (pair for writes in self.writes.values() for pair in itertools.pairwise(sorted(writes)))
        return [after.sent - before.sent for before, after in pairs if before.node != after.node]

    def check(self) -> int:
        """Assert that the role moved only away from crashed nodes, and that only their last writes are lost; returns how many."""
        self.await_healthy()
        count = 0
        for shard, key in self.keys.items():
            writes = sorted(self.writes[shard])
            present = set(self.ask(self.writer(shard), "LRANGE", key, 0, -1))
            ends = [before for before, after in itertools.pairwise(writes) if before.node != after.node]
            for name in self.data_nodes:
                assert sum(end.node == name for end in ends) <= self.crashed.count(name), "two primaries"
            windows = [(end.node, end.sent, REPLICATION_IN_FLIGHT) for end in ends]
            windows += [(name, killed, EVERYSEC) for name, killed in self._restarts]
            for lost in (write for write in writes if write.value not in present):
                assert any(name == lost.node and 0 <= until - lost.sent <= seconds for name, until, seconds in windows), lost
                count += 1
        return count


def _key_in(first: int, last: int) -> str:
    return next(key for key in map(str, itertools.count()) if first <= key_slot(key.encode()) <= last)
