"""What the endpoint costs: in failovers next to a client that asks the sentinels, and in throughput next to a direct one."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import redis

from bench.comparison import Comparison
from bench.docker_run_cluster import docker
from bench.throughput import USER, Server, run_load
from topologies.docker.engine.docker_client import docker_client
from topologies.drills.steady_state import find_problem
from topologies.operations.switchover import switchover
from topologies.servers.application_client import application_client, primary_name
from topologies.servers.connect import client_options, open_client
from topologies.servers.node_connections import Fleet
from topologies.servers.timeouts import Timeouts
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access
from topologies.throwaway.stack import throwaway_stack
from topologies.util.waiting import wait_until

SPEC = {"topology": "sentinel", "endpoint": {}, "sentinel": {"down_after_seconds": 5}, "persistence": {"policy": "aof"}}
TIMEOUTS = Timeouts(connect_seconds=0.5, command_seconds=0.5)
PAUSE_SECONDS = 0.002
AFTER_SWITCHOVER_SECONDS = 5
IDLE_SECONDS = 10
RECOVERY_SECONDS = 120
FAULTS = {"crash": ("kill", "start"), "hang": ("pause", "unpause")}
"""The docker commands that cause and end each."""


@dataclass
class Writer:
    """One client that writes without a break, and never repeats a write."""

    client: Any
    longest_pause: float = 0.0
    readonly: int = 0
    errors: int = 0
    last_sent: float = 0.0
    """When the last acknowledged write was sent."""
    stop: threading.Event = field(default_factory=threading.Event)

    def run(self) -> None:
        acknowledged = time.monotonic()
        while not self.stop.wait(PAUSE_SECONDS):
            sent = time.monotonic()
            try:
                self.client.incr("redis-topologies:bench:endpoint")
            except redis.RedisError as error:
                self.errors += 1
                self.readonly += isinstance(error, redis.ReadOnlyError)
                continue
            now = time.monotonic()
            self.longest_pause, self.last_sent, acknowledged = max(self.longest_pause, now - acknowledged), sent, now


def compare(rounds: int) -> list[Comparison]:
    """The peer in failovers is redis-py's Sentinel client in the same failover; in throughput a connection to the primary."""
    with throwaway_stack(SPEC, "bench", "endpoint") as stack:
        access = stack.access
        idle = tuple(_idle_percent(access) for _ in range(rounds))
        loads = [_throughput(access) for _ in range(rounds)]
        planned = [through_switchover(access) for _ in range(rounds)]
        crashes = [through_fault(access, "crash") for _ in range(rounds)]
    (rates, p99s), (direct_rates, direct_p99s) = (zip(*side, strict=True) for side in zip(*loads, strict=True))
    more = tuple(plain.longest_pause - aware.longest_pause for plain, aware in crashes)
    return [
        _pauses("endpoint: writes pause in a crash", crashes),
        Comparison("endpoint: a crash costs more", "s", more, target=0.3),
        _pauses("endpoint: writes pause in a switchover", planned),
        Comparison("endpoint: a switchover", "s", tuple(plain.longest_pause for plain, _ in planned), target=0.3),
        Comparison("endpoint: READONLY in all switchovers", "errors", (sum(plain.readonly for plain, _ in planned),), target=0),
        Comparison("endpoint: closed connections in a switchover", "errors", tuple(plain.errors for plain, _ in planned)),
        Comparison("endpoint: throughput", "requests/s", rates, direct_rates),
        Comparison("endpoint: p99", "ms", p99s, direct_p99s),
        Comparison("endpoint: CPU when idle", "% of a core", idle, target=2),
    ]


def compare_after_switchover(rounds: int) -> list[Comparison]:
    """Does a recent switchover delay the next failover?"""
    with throwaway_stack(SPEC, "bench", "endpoint") as stack:
        return [
            _pauses(f"endpoint: {fault} after a switchover", [after_switchover(stack.access, fault) for _ in range(rounds)])
            for fault in FAULTS
        ]


def through_switchover(access: Access) -> tuple[Writer, Writer]:
    _await_healthy(access)
    with _writers(access) as writers:
        switchover(access)
    return writers


def after_switchover(access: Access, fault: str) -> tuple[Writer, Writer]:
    _await_healthy(access)
    switchover(access)
    time.sleep(AFTER_SWITCHOVER_SECONDS)
    return _break_primary(access, fault)


def through_fault(access: Access, fault: str) -> tuple[Writer, Writer]:
    _await_healthy(access)
    return _break_primary(access, fault)


def _break_primary(access: Access, fault: str) -> tuple[Writer, Writer]:
    container = access.inventory.node(primary_name(access)).container
    cause, end = FAULTS[fault]
    with _writers(access) as writers:
        docker(cause, container)
    docker(end, container)
    return writers


@contextmanager
def _writers(access: Access) -> Iterator[tuple[Writer, Writer]]:
    """One through the endpoint and one that asks the sentinels. Both write before the block, and again after it."""
    password = access.credentials.password("app")
    plain = Writer(open_client(access.inventory.endpoints[0].reach("write"), "app", password, TIMEOUTS))
    aware = Writer(application_client(access, **client_options("app", password, TIMEOUTS, retries=0)))
    threads = [threading.Thread(target=writer.run) for writer in (plain, aware)]

    def await_writes() -> None:
        since = time.monotonic()
        wait_until("writes", lambda: "" if min(plain.last_sent, aware.last_sent) > since else "none yet", RECOVERY_SECONDS)

    for thread in threads:
        thread.start()
    try:
        await_writes()
        yield plain, aware
        await_writes()
    finally:
        for writer, thread in zip((plain, aware), threads, strict=True):
            writer.stop.set()
            thread.join()


def _await_healthy(access: Access) -> None:
    wait_until("a healthy stack", partial(find_problem, access), RECOVERY_SECONDS, 0.5)


def _pauses(name: str, rounds: list[tuple[Writer, Writer]]) -> Comparison:
    ours, peer = (tuple(writer.longest_pause for writer in side) for side in zip(*rounds, strict=True))
    return Comparison(name, "s", ours, peer)


def _throughput(access: Access) -> tuple[tuple[float, float], tuple[float, float]]:
    """Requests per second and p99 inside the network: through the endpoint, and at the primary."""
    inventory = access.inventory
    primary = inventory.node(primary_name(access))
    with Fleet(access, [primary]) as fleet:
        fleet.links[primary.name].ask("ACL", "SETUSER", USER, "on", "nopass", "~*", "&*", "+@all")
    proxied, direct = (Server((host, primary.port)) for host in (inventory.endpoints[0].address, primary.address))
    return run_load([proxied], USER, tls=False), run_load([direct], USER, tls=False)


def _idle_percent(access: Access) -> float:
    def cpu_seconds() -> float:
        sample: Any = docker_client(LOCAL_HOST).api.stats(access.inventory.endpoints[0].container, stream=False)
        return float(sample["cpu_stats"]["cpu_usage"]["total_usage"]) / 1e9

    before, began = cpu_seconds(), time.monotonic()
    time.sleep(IDLE_SECONDS)
    return 100 * (cpu_seconds() - before) / (time.monotonic() - began)
