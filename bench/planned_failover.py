"""How long clients wait in a `switchover` under Sentinel. The peer is `docker stop` of the primary of the same stack."""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import redis
from redis.sentinel import Sentinel

from bench.comparison import Comparison
from bench.docker_run_cluster import docker
from topologies.drills.steady_state import find_problem
from topologies.operations.switchover import switchover
from topologies.servers.application_client import primary_name
from topologies.servers.connect import client_options
from topologies.servers.timeouts import Timeouts
from topologies.stack.inventory import Access, NodeEntry
from topologies.throwaway.stack import throwaway_stack
from topologies.util.waiting import wait_until

ENGINES = ("redis", "valkey")
TIMEOUTS = Timeouts(connect_seconds=0.5, command_seconds=5)
KEY = "redis-topologies:bench:planned"
PAUSE_SECONDS = 0.005
RECOVERY_SECONDS = 120


@dataclass
class Writer:
    """A client that adds numbers to a set of its own."""

    client: Any
    key: str
    acknowledged: set[bytes] = field(default_factory=set)
    longest_pause: float = 0.0
    last_sent: float = 0.0
    """When the last acknowledged write was sent."""

    def run(self, stop: threading.Event) -> None:
        last_reply = time.monotonic()
        while not stop.wait(PAUSE_SECONDS):
            sent = time.monotonic()
            member = repr(sent).encode()
            try:
                self.client.sadd(self.key, member)
            except redis.RedisError:
                continue  # the failure is a part of the pause
            now = time.monotonic()
            self.acknowledged.add(member)
            self.longest_pause = max(self.longest_pause, now - last_reply)
            self.last_sent = sent
            last_reply = now


@dataclass(frozen=True)
class Cost:
    longest_pause: float
    lost_writes: int


def compare(rounds: int) -> list[Comparison]:
    comparisons = []
    for engine in ENGINES:
        with throwaway_stack({"topology": "sentinel", "engine": {"name": engine}}, "bench", "planned") as stack:
            pairs = [(_switch_over(stack.access), _stop_primary(stack.access)) for _ in range(rounds)]
        ours = tuple(switched.longest_pause for switched, _ in pairs)
        peer = tuple(stopped.longest_pause for _, stopped in pairs)
        lost = sum(cost.lost_writes for pair in pairs for cost in pair)
        comparisons.append(Comparison(f"`switchover` on {engine}: longest pause, next to a stop", "s", ours, peer, target=1.2))
        comparisons.append(Comparison(f"planned failovers on {engine}: lost", "writes", (lost,), target=0))
    return comparisons


def _switch_over(access: Access) -> Cost:
    return _cost_of(access, partial(switchover, access))


def _stop_primary(access: Access) -> Cost:
    container = access.inventory.node(primary_name(access)).container
    cost = _cost_of(access, partial(docker, "stop", container))
    docker("start", container)
    return cost


def _cost_of(access: Access, failover: Callable[[], object]) -> Cost:
    """Each sentinel has a client that asks no other one, and the slowest of them counts."""
    wait_until("a healthy stack", partial(find_problem, access), RECOVERY_SECONDS, 0.5)
    writers = [Writer(_client(access, sentinel), f"{KEY}:{sentinel.name}") for sentinel in access.inventory.sentinels]
    stop = threading.Event()
    threads = [threading.Thread(target=writer.run, args=(stop,)) for writer in writers]
    for thread in threads:
        thread.start()
    try:
        _await_writes(writers)
        failover()
        _await_writes(writers)
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    lost = sum(len(writer.acknowledged - writer.client.smembers(writer.key)) for writer in writers)
    return Cost(max(writer.longest_pause for writer in writers), lost)


def _client(access: Access, sentinel: NodeEntry) -> Any:
    options = client_options("app", access.credentials.password("app"), TIMEOUTS, retries=0)
    untyped: Any = Sentinel
    finder = untyped([(sentinel.address, sentinel.port)], sentinel_kwargs=options, **options)
    return finder.master_for(access.inventory.declared.sentinel.service)


def _await_writes(writers: list[Writer]) -> None:
    since = time.monotonic()
    wait_until("writes", lambda: "" if all(writer.last_sent > since for writer in writers) else "none yet", RECOVERY_SECONDS)
