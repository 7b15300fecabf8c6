"""CPU time of idle data nodes, with their scripts and health checks, next to plain servers in the same topology."""

import statistics
import time
from collections.abc import Collection

from bench.comparison import Comparison
from bench.crash_targets import plain_servers
from bench.pulumi_stack import pulumi_stack
from topologies.docker.containers.node_description import HEALTH_SECONDS
from topologies.docker.engine.docker_client import docker_client
from topologies.spec.host_names import LOCAL_HOST

RATIO = 2.5
SETTLE_SECONDS, ROUND_SECONDS = 20, 2 * HEALTH_SECONDS
ENGINE = {"name": "redis", "version": "8.8"}


def compare(rounds: int) -> list[Comparison]:
    """Both sides idle in the same minutes. A figure is the mean of all data nodes of a stack."""
    return [_compare(topology, rounds) for topology in ("sentinel", "cluster")]


def _compare(topology: str, rounds: int) -> Comparison:
    spec = {"topology": topology, "engine": ENGINE}
    with pulumi_stack(f"idle-{topology}", spec) as stack, plain_servers(spec) as plain:
        sides = [node.container for node in stack.access.inventory.data_nodes], list(plain.containers.values())
        time.sleep(SETTLE_SECONDS)
        readings = [[_read(side) for side in sides]]
        for _ in range(rounds):
            time.sleep(ROUND_SECONDS)
            readings.append([_read(side) for side in sides])
    ours, peer = (tuple(map(_per_minute, side, side[1:], strict=False)) for side in zip(*readings, strict=True))
    return Comparison(f"CPU time of an idle {topology} node in a minute, next to a plain server", "ms", ours, peer, RATIO)


def _read(containers: Collection[str]) -> tuple[float, float]:
    """The time, and the mean CPU time of these containers so far, in seconds. Docker counts all their processes."""
    api = docker_client(LOCAL_HOST).api
    stats = [api.stats(name, stream=False, one_shot=True) for name in containers]
    return time.monotonic(), statistics.mean(entry["cpu_stats"]["cpu_usage"]["total_usage"] for entry in stats) / 1e9


def _per_minute(before: tuple[float, float], after: tuple[float, float]) -> float:
    return (after[1] - before[1]) / (after[0] - before[0]) * 60 * 1000
