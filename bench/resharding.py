"""Moving slots, next to `redis-cli --cluster reshard`, on the same cluster and data, while clients read and write."""

import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from redis.crc import key_slot

from bench.client_latency import with_p99
from bench.comparison import Comparison
from bench.usage import measured
from topologies.errors import CheckFailed
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.slots import ClusterSlots, cluster_slots
from topologies.operations.reshard.move_slots import Watch, carry_out
from topologies.operations.reshard.proposal import propose
from topologies.operations.reshard.throttle import Limits
from topologies.servers.key_connection import KeyLink
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import text
from topologies.servers.server_connection import worked
from topologies.servers.slot_keys import count_keys
from topologies.stack.inventory import Access
from topologies.throwaway.stack import throwaway_stack

MEGABYTES = 256
SPEC: dict[str, Any] = {"topology": "cluster", "shards": 3, "replicas": 1, "memory": {"maxmemory": f"{MEGABYTES}mb"}}
KEYS = 200_000
VALUE_BYTES = 100
SLOTS = frozenset(slot for first in (5461, 10922) for slot in range(first, first + 500))
"""They hold all keys, and move to the first shard: the first slots of the other two, which is what redis-cli picks."""
PEER_SLOTS = 120
"""redis-cli moves one slot after the other at a steady pace, so a part of them tells its speed; all would take minutes."""
ENGINES = {"redis-8.0": False, "valkey-8.1": False, "redis-8.8": True, "valkey-9.1": True}
"""Whether each migrates slots atomically."""
HURRIED = Limits(stall_seconds=0.05)
"""For what is not measured: bringing the slots back."""


@dataclass
class Side:
    """One way to move `slots` slots, and its figures of every round. `prepare` yields the function that is measured."""

    prepare: Callable[[Access], AbstractContextManager[Callable[[], object]]]
    slots: int
    speeds: list[float] = field(default_factory=list)
    p99s: list[float] = field(default_factory=list)
    cpu_microseconds: list[float] = field(default_factory=list)
    megabytes: list[float] = field(default_factory=list)

    def measure(self, access: Access) -> None:
        with self.prepare(access) as move, with_p99(access, self.p99s), measured([]) as usage:
            move()
        keys = _arrived_keys(access, self.slots)
        self.speeds.append(keys / usage.seconds)
        self.cpu_microseconds.append(usage.cpu_seconds / keys * 1e6)
        self.megabytes.append(max(usage.peak_megabytes, 1))


def compare(rounds: int, scale: float) -> list[Comparison]:
    """Keys per second and what clients wait meanwhile; both sides have their default settings."""
    return [row for engine in ENGINES for row in _compare_on(engine, rounds, scale)]


def _compare_on(engine: str, rounds: int, scale: float) -> list[Comparison]:
    peer = Side(_redis_cli, PEER_SLOTS)
    floors: list[float] = []
    empty_p99s: list[float] = []
    ours = Side(partial(_toolkit, floors), len(SLOTS))
    with throwaway_stack(_spec(engine, scale), "bench", "reshard") as stack:
        access = stack.access
        home = dict(_slots(access).owners)
        for _ in range(rounds):
            with with_p99(access, empty_p99s):
                move_slots(access)
            _bring_back(access, home)
        fill(access, keys=round(KEYS * scale))
        for side in (peer, ours) * rounds:
            _bring_back(access, home)
            side.measure(access)
    return _rows(engine, ours, peer, floors, empty_p99s)


def _spec(engine: str, scale: float) -> dict[str, Any]:
    name, _, version = engine.partition("-")
    memory = {"maxmemory": f"{round(MEGABYTES * max(1, scale))}mb"}
    return {**SPEC, "engine": {"name": name, "version": version}, "memory": memory}


def _rows(engine: str, ours: Side, peer: Side, floors: list[float], empty_p99s: list[float]) -> list[Comparison]:
    """`empty_p99s` is what a change of owner alone costs clients: every node writes its cluster file and waits for the disk."""
    way, speed, p99 = ("atomically", 10, None) if ENGINES[engine] else ("key by key", 4, 1.5)
    name = f"moving slots {way} on {engine}"
    higher_p99s = tuple(max(pair) for pair in zip(peer.p99s, empty_p99s, strict=True))
    return [
        Comparison(f"{name}, next to redis-cli", "keys/s", tuple(ours.speeds), tuple(peer.speeds), speed, more_is_better=True),
        Comparison(f"{name}: p99 of clients", "ms", tuple(ours.p99s), tuple(peer.p99s), p99),
        Comparison(f"{name}: floor, the servers' copying alone", "keys/s", tuple(floors), tuple(peer.speeds)),
        Comparison(f"{name}, next to that floor", "keys/s", tuple(ours.speeds), tuple(floors), more_is_better=True),
        Comparison(f"{name}: floor, p99 while empty slots move", "ms", tuple(empty_p99s), tuple(peer.p99s)),
        Comparison(f"{name}: p99, next to that floor or redis-cli", "ms", tuple(ours.p99s), higher_p99s),
        Comparison(f"{name}: CPU time", "µs/key", tuple(ours.cpu_microseconds), tuple(peer.cpu_microseconds)),
        Comparison(f"{name}: peak memory", "MB", tuple(ours.megabytes)),
    ]


def _slots(access: Access) -> ClusterSlots:
    return cluster_slots(observe_stack(access), access.inventory)


def fill(access: Access, value_bytes: int = VALUE_BYTES, keys: int = KEYS) -> None:
    """Random strings in the slots that will move, sent straight to their owners."""
    tags = [tag for number in range(200_000) if key_slot(tag := b"%x" % number) in SLOTS]
    owners = _slots(access).owners
    for name in {owners[slot] for slot in SLOTS}:
        own = [(first, tag) for first, tag in enumerate(tags[:keys]) if owners[key_slot(tag)] == name]
        with closing(KeyLink(access, access.inventory.node(name))) as link:
            for first, tag in own:
                pairs = ((b"{%s}:%d" % (tag, number), os.urandom(value_bytes)) for number in range(first, keys, len(tags)))
                worked(link.raw([("MSET", *(word for pair in pairs for word in pair))])[0])


def move_slots(access: Access, watch: Watch = lambda _progress: None) -> float:
    """Plan the move and carry it out; returns the keys per second."""
    target = _slots(access).primaries[0]
    began = time.perf_counter()
    proposal = propose(access, placement=dict.fromkeys(SLOTS, target))
    return carry_out(access, proposal, report=lambda _line: None, watch=watch).keys / (time.perf_counter() - began)


def _bring_back(access: Access, home: Mapping[int, str]) -> None:
    carry_out(access, propose(access, placement=home), HURRIED, report=lambda _line: None)


@contextmanager
def _toolkit(floors: list[float], access: Access) -> Iterator[Callable[[], float]]:
    """Appends the keys per second of the copying alone: in MIGRATE, or until the servers report an atomic migration as ended."""
    reports: list[float] = []
    earlier = _seconds_in_migrate(access)
    began = 0.0

    def move() -> float:
        nonlocal began
        began = time.perf_counter()
        return move_slots(access, lambda _progress: reports.append(time.perf_counter()))

    yield move
    floors.append(_arrived_keys(access, len(SLOTS)) / (_seconds_in_migrate(access) - earlier or reports[-1] - began))


def _seconds_in_migrate(access: Access) -> float:
    with Fleet(access, access.inventory.data_nodes) as fleet:
        answers = [text(link.ask("INFO", "commandstats")) for link in fleet.links.values()]
    return sum(int(usec) for answer in answers for usec in re.findall(r"cmdstat_migrate:calls=\d+,usec=(\d+)", answer)) / 1e6


@contextmanager
def _redis_cli(access: Access) -> Iterator[Callable[[], None]]:
    """redis-cli at its question whether to proceed: its start and its plan are not measured."""
    slots = _slots(access)
    target, *sources = slots.primaries
    node = access.inventory.node(target)
    command = [
        "docker", "exec", "-i", "-e", "REDISCLI_AUTH", node.container, f"{access.inventory.engine.name}-cli", "--user", "admin",
        "--cluster", "reshard", f"{node.address}:{node.port}", "--cluster-from", ",".join(map(slots.node_id, sources)),
        "--cluster-to", slots.node_id(target), "--cluster-slots", str(PEER_SLOTS),
    ]  # fmt: skip
    environment = {**os.environ, "REDISCLI_AUTH": access.credentials.password("admin")}
    with (
        _plain_migrate(access),
        subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process,
    ):
        said = b""
        while b"(yes/no)" not in said:
            if not (more := process.stdout and process.stdout.read(65536)):
                raise CheckFailed(f"redis-cli ended without a plan: {said.decode()}")
            said += more

        def proceed() -> None:
            output, _ = process.communicate(b"yes\n")
            if process.returncode:
                raise CheckFailed(f"redis-cli failed: {output.decode()[-500:]}")

        yield proceed


@contextmanager
def _plain_migrate(access: Access) -> Iterator[None]:
    """redis-cli has MIGRATE sent to the plain port, which works only while the bus has no TLS."""
    with Fleet(access) as fleet:
        for link in fleet.links.values():
            link.ask("CONFIG", "SET", "tls-cluster", "no")
        yield
        for link in fleet.links.values():
            link.ask("CONFIG", "SET", "tls-cluster", "yes")


def _arrived_keys(access: Access, expected_slots: int) -> int:
    """The keys that the first shard has got; raises CheckFailed unless as many slots have arrived as expected."""
    slots = _slots(access)
    target = slots.primaries[0]
    if (arrived := len(SLOTS.intersection(slots.slots_of(target)))) != expected_slots:
        raise CheckFailed(f"{arrived} of {expected_slots} slots have arrived at {target}")
    with closing(KeyLink(access, access.inventory.node(target))) as link:
        return sum(count_keys(link, SLOTS).values())
