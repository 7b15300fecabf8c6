"""How many requests a stack carries, next to a bare server on the same machine.

The load is redis-benchmark, one process for each primary: half of the requests are GET, half SET. It reaches the nodes at their
own addresses, like applications in the stack's network, or through the published ports.
"""

import csv
import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count
from typing import Any, Literal

from redis.crc import key_slot

from bench.comparison import Comparison
from bench.docker_run_cluster import docker
from bench.encryption import server_work
from topologies.errors import CheckFailed
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.slots import cluster_slots
from topologies.servers.node_connections import Fleet, endpoint, plain_endpoint
from topologies.servers.replies import info_fields
from topologies.stack.inventory import Access, NodeEntry
from topologies.throwaway.stack import throwaway_stack

IMAGE = "redis-topologies/node:redis-8.0"
SHARDS = (1, 3, 6)
CONNECTIONS = 24
REQUESTS = 20_000
"""Of each command."""
KEYS = 10_000
VALUE = "x" * 100
USER = "bench"
"""Needs no password, so that none is an argument of redis-benchmark."""
Way = Literal["inside", "published"]
FIELDS: dict[str, dict[str, Any]] = {
    "replicas: 1": {"replicas": 1},
    "persistence.policy: none": {"persistence": {"policy": "none"}},
    "persistence.aof.fsync: always": {"persistence": {"aof": {"fsync": "always"}}},
    "parameters.io-threads: 2": {"parameters": {"io-threads": 2}},
}
"""Fields that change what a stack of three shards carries."""


@dataclass(frozen=True)
class Figures:
    """What one measurement found; `processor_us` is what the servers, replicas included, used for each request."""

    requests_per_second: float
    p99_ms: float
    processor_us: float


@dataclass(frozen=True)
class Server:
    """A primary: where it is reached, and a hash tag of a slot that it has."""

    address: tuple[str, int]
    tag: str = "bench"


def compare(rounds: int) -> list[Comparison]:
    """Every number of shards, with and without TLS, both ways; the peer is one bare server without TLS, reached the same way."""
    bare: dict[Way, list[Figures]] = {"inside": [], "published": []}
    ours: dict[str, tuple[Way, list[Figures]]] = {}
    for _ in range(rounds):
        for way, found in bare.items():
            found.append(_measure_bare(way))
        for shards in SHARDS:
            with _stack(shards, {"tls": "preferred"}) as access:
                for way in bare:
                    for tls in (False, True):
                        name = f"{shards} {'shard' if shards == 1 else 'shards'}, {way}{', TLS' if tls else ''}"
                        ours.setdefault(name, (way, []))[1].append(_measure(access, way, tls))
    return [one for name, (way, found) in ours.items() for one in _comparisons(name, found, bare[way])]


def compare_fields(rounds: int) -> list[Comparison]:
    """Three shards with other fields in their spec, next to the same without."""
    found: dict[str, list[Figures]] = {name: [] for name in ("", *FIELDS)}
    for _ in range(rounds):
        for name, several in found.items():
            with _stack(3, FIELDS.get(name, {})) as access:
                several.append(_measure(access, "inside", tls=False))
    return [one for name in FIELDS for one in _comparisons(name, found[name], found[""])]


def _comparisons(name: str, ours: list[Figures], peer: list[Figures]) -> Iterator[Comparison]:
    for field, unit in (("requests_per_second", "requests/s"), ("p99_ms", "ms"), ("processor_us", "µs")):
        our_values, peer_values = (tuple(float(getattr(one, field)) for one in several) for several in (ours, peer))
        label = {"ms": "p99", "µs": "processor time of the servers per request"}.get(unit, "load")
        yield Comparison(f"{name}: {label}", unit, our_values, peer_values)


@contextmanager
def _stack(shards: int, fields: Mapping[str, Any]) -> Iterator[Access]:
    shape = {"topology": "cluster", "shards": shards, "replicas": 0} if shards > 1 else {"topology": "standalone"}
    with throwaway_stack({**shape, "memory": {"maxmemory": "256mb"}, **fields}, "bench", "throughput") as stack:
        with Fleet(stack.access) as fleet:
            fleet.each(lambda link: link.ask("ACL", "SETUSER", USER, "on", "nopass", "~*", "&*", "+@all"))
        yield stack.access


def _measure(access: Access, way: Way, tls: bool) -> Figures:
    servers = [Server(_address(access.inventory.node(name), way, tls), tag) for name, tag in _tags(access).items()]
    seconds, _ = server_work(access)
    rate, p99 = run_load(servers, USER, tls)
    return Figures(rate, p99, (server_work(access)[0] - seconds) / (2 * REQUESTS) * 1e6)


def _address(node: NodeEntry, way: Way, tls: bool) -> tuple[str, int]:
    if way == "published":
        return endpoint(node) if tls else plain_endpoint(node)
    return node.address, node.tls_port if tls else node.plain_port


def _tags(access: Access) -> dict[str, str]:
    """For each primary a hash tag of a slot that it has."""
    if access.inventory.topology != "cluster":
        return {access.inventory.data_nodes[0].name: "bench"}
    slots = cluster_slots(observe_stack(access), access.inventory)
    tags: dict[str, str] = {}
    for tag in map(str, count()):
        tags.setdefault(slots.owners[key_slot(tag.encode())], tag)
        if len(tags) == len(slots.primaries):
            return tags
    raise AssertionError


def _measure_bare(way: Way) -> Figures:
    """The same load on `redis-server` with its own defaults, but no snapshots."""
    command = ("redis-server", "--protected-mode", "no", "--save", "")
    server = docker("run", "-d", "--label", "redis-topologies-bench=bare", "-p", "127.0.0.1::6379", IMAGE, *command).strip()
    try:
        network = json.loads(docker("inspect", server))[0]["NetworkSettings"]
        published = int(network["Ports"]["6379/tcp"][0]["HostPort"])
        address = ("127.0.0.1", published) if way == "published" else (str(network["IPAddress"]), 6379)

        def seconds() -> float:
            fields = info_fields(docker("exec", server, "redis-cli", "INFO", "cpu"))
            return float(fields["used_cpu_user"]) + float(fields["used_cpu_sys"])

        before = seconds()
        rate, p99 = run_load([Server(address)], "default", tls=False)
        return Figures(rate, p99, (seconds() - before) / (2 * REQUESTS) * 1e6)
    finally:
        docker("rm", "-f", "-v", server)


def run_load(servers: list[Server], user: str, tls: bool) -> tuple[float, float]:
    """Requests per second of all servers together, and the worst p99 in ms."""
    seconds, p99 = 0.0, 0.0
    share, connections = REQUESTS // len(servers), CONNECTIONS // len(servers)
    for command in ("SET", "GET"):
        lines = []
        for server in servers:
            host, port = server.address
            options = f"-h {host} -p {port} --user {user} -a none -c {connections} -n {share} -r {KEYS} --csv"
            key = f"'redis-topologies:bench:{{{server.tag}}}:__rand_int__'"
            value = VALUE if command == "SET" else ""
            lines.append(f"redis-benchmark {options} {'--tls --insecure' if tls else ''} {command} {key} {value} &")
        output = docker("run", "--rm", "--network", "host", "--entrypoint", "sh", IMAGE, "-c", "\n".join((*lines, "wait")))
        rows = [row for row in csv.reader(output.splitlines()) if row and row[0].startswith(command)]
        if len(rows) != len(servers):
            raise CheckFailed(f"redis-benchmark failed: {output[-500:]}")
        seconds += max(share / float(row[1]) for row in rows)
        p99 = max(p99, *(float(row[6]) for row in rows))
    return 2 * share * len(servers) / seconds, p99
