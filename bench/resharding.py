"""Moving slots, next to `redis-cli --cluster reshard`, on the same cluster and data, while clients read and write."""

import os
import subprocess
import time
from typing import Any

from redis.crc import key_slot

from bench.client_latency import observed
from bench.comparison import Comparison
from topologies.health import observation
from topologies.health.slots import ClusterSlots, cluster_slots
from topologies.reshard.move_slots import carry_out
from topologies.reshard.proposal import propose
from topologies.reshard.throttle import Limits
from topologies.servers.node_connections import Fleet, node_client
from topologies.stack.inventory import Access
from topologies.throwaway.stack import throwaway_stack

SPEC: dict[str, Any] = {"topology": "cluster", "shards": 3, "replicas": 1, "memory": {"maxmemory": "256mb"}}
KEYS = 200_000
VALUE_BYTES = 100
BATCH = 500
SOURCES = (5461, 10922)
"""First slots of the second and third shard: what redis-cli moves first, too."""
MOVED_SLOTS = 500
"""Slots that leave each source; they hold all keys."""
HURRIED = Limits(stall_seconds=0.05)
"""For what is not measured: bringing the slots back."""


def compare(rounds: int, scale: float) -> list[Comparison]:
    """Keys per second with redis-cli's default settings as the peer, and what clients wait meanwhile."""
    ours: list[float] = []
    peer: list[float] = []
    our_p99: list[float] = []
    peer_p99: list[float] = []
    with throwaway_stack(SPEC, "bench", "reshard") as stack:
        access = stack.access
        fill(access)
        home = dict(_slots(access).owners)
        for _ in range(rounds):
            for speeds, waits, move in ((peer, peer_p99, _move_with_redis_cli), (ours, our_p99, move_slots)):
                figures: dict[str, float] = {}
                with observed(access, figures):
                    speeds.append(move(access))
                waits.append(figures["p99_ms"])
                carry_out(access, propose(access, placement=home), HURRIED, report=lambda _line: None)
    return [
        Comparison("moving slots, next to redis-cli", "keys/s", tuple(ours), tuple(peer), target=4, more_is_better=True),
        Comparison("p99 of clients meanwhile", "ms", tuple(our_p99), tuple(peer_p99)),
    ]


def _slots(access: Access) -> ClusterSlots:
    with Fleet(access, access.inventory.data_nodes) as fleet:
        return cluster_slots(observation.look(fleet, access.inventory), access.inventory)


def fill(access: Access, value_bytes: int = VALUE_BYTES) -> None:
    """Strings in the slots that will move, sent straight to their owners."""
    wanted = {slot for first in SOURCES for slot in range(first, first + MOVED_SLOTS)}
    tags = [tag for number in range(200_000) if key_slot(tag := b"%x" % number) in wanted]
    owners = _slots(access).owners
    clients = {name: node_client(access, access.inventory.node(name)) for name in set(owners.values())}
    pipelines = {name: client.pipeline(transaction=False) for name, client in clients.items()}
    for number in range(KEYS):
        tag = tags[number % len(tags)]
        pipelines[owners[key_slot(tag)]].set(b"{%s}:%d" % (tag, number), os.urandom(value_bytes))
        if number % BATCH == BATCH - 1:
            for pipeline in pipelines.values():
                pipeline.execute()


def move_slots(access: Access) -> float:
    """Move two groups of slots with all keys to the first shard; returns the keys per second."""
    target = _slots(access).primaries[0]
    began = time.perf_counter()
    placement = {slot: target for first in SOURCES for slot in range(first, first + MOVED_SLOTS)}
    done = carry_out(access, propose(access, placement=placement, method="keys"), report=lambda _line: None)
    return done.keys / (time.perf_counter() - began)


def _move_with_redis_cli(access: Access) -> float:
    slots = _slots(access)
    target, *sources = slots.primaries
    node = access.inventory.node(target)
    command = [
        "docker", "exec", "-e", "REDISCLI_AUTH", node.container, "redis-cli", "--user", "admin",
        "--cluster", "reshard", f"{node.address}:{node.port}", "--cluster-from", ",".join(map(slots.node_id, sources)),
        "--cluster-to", slots.node_id(target), "--cluster-slots", str(2 * MOVED_SLOTS), "--cluster-yes",
    ]  # fmt: skip
    before = _key_count(access, target)
    began = time.perf_counter()
    environment = {**os.environ, "REDISCLI_AUTH": access.credentials.password("admin")}
    subprocess.run(command, env=environment, capture_output=True, check=True)
    return (_key_count(access, target) - before) / (time.perf_counter() - began)


def _key_count(access: Access, node: str) -> int:
    client = node_client(access, access.inventory.node(node))
    count = int(client.dbsize())
    client.close()
    return count
