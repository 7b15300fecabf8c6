"""How long a Sentinel stack refuses writes after all its containers have restarted, next to the loading of a plain server."""

import time

from redis import RedisError

from bench.comparison import NEAR_FLOOR, Comparison
from bench.crash_targets import Target, our_stack, plain_servers
from bench.docker_run_cluster import docker
from bench.failover import KEYS, WAIT_SECONDS, add_small_keys, await_replicas
from topologies.util.waiting import retry, wait_until

GIGABYTES = 2
ENDS = {"reboot": "stop", "power cut": "kill"}


def compare(rounds: int, scale: float) -> list[Comparison]:
    """The three servers of each side load at the same time. A kill stands for the power cut, so the page cache survives."""
    fields = {
        "topology": "sentinel",
        "engine": {"name": "valkey", "version": "9.1"},
        "memory": {"maxmemory": f"{256 + 2500 * scale:.0f}mb"},
    }
    keys = round(GIGABYTES * KEYS * scale)
    with plain_servers(fields) as plain:
        add_small_keys(plain, keys)
        _restart(plain, "stop")  # not counted: the first restart after filling can take twice as long
        loading, synced = zip(*(_restart(plain, "stop") for _ in range(rounds)), strict=True)
    floor = (min(synced),) * rounds  # a slow round of the plain servers must not excuse one of ours
    rows = [Comparison("floor: a plain replica is online again", "s", synced, loading)]
    with our_stack(fields) as ours:
        add_small_keys(ours, keys)
        for name, end in ENDS.items():
            seconds = tuple(_restart(ours, end)[0] for _ in range(rounds))
            target = NEAR_FLOOR if name == "reboot" else None
            rows.append(Comparison(f"{name}: no writes, next to a plain server's loading", "s", seconds, loading))
            rows.append(Comparison(f"{name}: no writes, next to the floor", "s", seconds, floor, target))
    return rows


def _restart(target: Target, end: str) -> tuple[float, float]:
    """Seconds from the start of all containers until the first write, and until a replica is online, as a lag limit demands."""
    await_replicas(target)
    network = docker("inspect", "--format", "{{.HostConfig.NetworkMode}}", target.containers[target.primary()]).strip()
    containers = docker("ps", "--quiet", "--filter", f"network={network}").split()
    docker(end, *containers)
    began = time.monotonic()
    docker("start", *containers)

    def write() -> None:
        with target.connect(target.primary()) as client:
            client.incr("starts")

    retry("the first write", write, WAIT_SECONDS, on=RedisError)
    written = time.monotonic() - began
    with target.connect(target.primary(), seconds=WAIT_SECONDS) as client:
        wait_until("a replica", lambda: None if "online" in str(client.info("replication")) else "none is online", WAIT_SECONDS)
    return written, time.monotonic() - began
