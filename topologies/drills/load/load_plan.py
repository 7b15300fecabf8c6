"""From a stack to the settings of its clients: who writes where, how fast, and how they find the primary."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from redis.crc import key_slot

from topologies.drills.defaults import CLIENTS, KEY_PREFIX, RATE
from topologies.drills.judge.objectives import policy_of
from topologies.drills.load.client_containers import CUT_OFF
from topologies.drills.load.process_settings import ClientSettings, DataNode, Discovery, LaneSettings, Mode
from topologies.drills.workloads.player import WorkloadSettings
from topologies.errors import UsageError
from topologies.servers.node_connections import address_remap, endpoint, inside_endpoint
from topologies.stack.endpoint_entry import EndpointEntry
from topologies.stack.inventory import Access, Inventory
from topologies.util.plural import plural

SYNCS_PER_SECOND, SYNC_MS = 0.4, 3000
"""What one client can ask for that waits for the disks of primary and replica under `fsync: everysec`."""
HASH_TAGS = 12
"""Hash tags for the workloads; they belong to all shards in turn."""

SlotRanges = Sequence[tuple[int, int]]
DISCOVERY: Mapping[str, Discovery] = {"cluster": "cluster", "sentinel": "sentinel"}


@dataclass(frozen=True)
class Load:
    """What the user asks for: `clients` and `rate` (requests per second, 0: as fast as answers come) for all clients together.

    With `closed_loop`, `rate` is a limit: a client that is late does not catch up.
    Replicas must confirm within `acks_ms`, which is less than `request_timeout`: a shortfall is an answer, a time-out costs the
    connection.
    """

    clients: int = CLIENTS
    rate: float = RATE
    mode: Mode = "plain"
    acks: int = 0
    acks_ms: int = 300
    read_every: int = 10
    retries: int = 0
    request_timeout: float = 0.5
    connect_timeout: float = 0.5
    payload_bytes: int = 0
    record: bool = True
    reconnect_every: int = 0
    patience_seconds: float = 0.0
    closed_loop: bool = False

    def waits_for(self, replicas: int) -> bool:
        """Whether a write counts as acknowledged only when all `replicas` of its shard have it."""
        return self.mode != "plain" and self.acks >= replicas > 0

    @property
    def summary(self) -> str:
        rate = f"{'up to ' if self.closed_loop else ''}{self.rate:,.0f} requests/s" if self.rate else "as fast as answers come"
        modes = {"plain": "plain writes", "wait": f"WAIT {self.acks} checked", "waitaof": f"WAITAOF 1 {self.acks} checked"}
        return f"{self.clients} clients, {rate}, {modes[self.mode]}"


def required_acks(mode: Mode, acks: int | None, replicas: int) -> int:
    """How many replicas must confirm a write. By default all with `wait`, and none with `waitaof`, which waits for the disk.

    Raises UsageError for a load that would wait for nobody, or in vain.
    """
    if acks is None:
        acks = replicas if mode == "wait" else 0
    if mode == "plain" and acks:
        raise UsageError(f"--acks is {acks}, but --mode plain asks no replica; use --mode wait or --mode waitaof")
    if mode == "wait" and not replicas:
        raise UsageError("--mode wait waits for replicas, but this stack has none; use --mode plain or --mode waitaof")
    if mode == "wait" and not acks:
        raise UsageError(f"--mode wait with --acks 0 waits for nobody; use --acks 1 to {replicas}, or leave it out for all")
    if acks > replicas:
        has = plural(replicas, "replica")
        raise UsageError(f"--acks is {acks}, but each shard has {has}, so nothing would be acknowledged; use {replicas}")
    return acks


def adapt_load(load: Load, inventory: Inventory) -> Load:
    """The load as this stack can carry it, with at least one client for each shard: else nothing would be known about it.

    Under `fsync: everysec`, WAITAOF is answered with the next sync of the primary and the next report of the replica, after up to
    2 s. So it gets that time, and the clients send no more than fits into it.
    """
    load = replace(load, clients=max(load.clients, len(inventory.shards)))
    if load.mode != "waitaof" or inventory.declared.persistence.aof.fsync == "always":
        return load
    rate = min(load.rate, load.clients * SYNCS_PER_SECOND) if load.rate else 0.0
    return replace(load, rate=rate, acks_ms=SYNC_MS, request_timeout=SYNC_MS / 1000 + load.request_timeout)


def with_declared_writes(load: Load, inventory: Inventory) -> Load:
    """The load with a wait for all replicas, if the objective `writes: wait-all` says that applications do so."""
    if policy_of(inventory).writes != "wait-all":
        return load
    mode = "wait" if load.mode == "plain" else load.mode
    return replace(load, mode=mode, acks=inventory.replicas)


def plan_lanes(
    run: str,
    clients: int,
    slots: Mapping[int, SlotRanges],
    first: int = 0,
    shards: Sequence[int] | None = None,
    *,
    prefix: str = KEY_PREFIX,
) -> tuple[LaneSettings, ...]:
    """`clients` lanes, dealt to the shards in turn and spread evenly over the slots of each shard; without slots all in shard 1.

    `slots` maps shards to ranges with both ends included; `first` is the number of the first lane.
    """
    order = list(shards if shards is not None else (sorted(slots) or [1]))
    numbers = range(first, first + clients)
    if not slots:
        return tuple(LaneSettings(lane, lane, f"{prefix}:{run}:{lane}", None, order[0]) for lane in numbers)
    per_shard = {shard: clients // len(order) + (position < clients % len(order)) for position, shard in enumerate(order)}
    tags = {shard: iter(_spread_tags(slots[shard], per_shard[shard], run)) for shard in order}
    lanes = []
    for position, lane in enumerate(numbers):
        shard = order[position % len(order)]
        tag, slot = next(tags[shard])
        lanes.append(LaneSettings(lane, lane, f"{prefix}:{{{tag}}}:{run}:{lane}", slot, shard))
    return tuple(lanes)


def _spread_tags(ranges: SlotRanges, count: int, run: str) -> list[tuple[str, int]]:
    """`count` hash tags with their slots, one in each of `count` equal pieces of the ranges."""
    owned = [slot for low, high in ranges for slot in range(low, high + 1)]
    if not owned:
        raise UsageError("a shard without slots cannot be written to")
    piece_of_slot = {slot: position * count // len(owned) for position, slot in enumerate(owned)}
    chosen: dict[int, tuple[str, int]] = {}
    number = 0
    while len(chosen) < count:
        tag = f"{run}-{number}"
        number += 1
        slot = key_slot(tag.encode())
        piece = piece_of_slot.get(slot)
        if piece is not None and piece not in chosen:
            chosen[piece] = (tag, slot)
    return [chosen[piece] for piece in range(count)]


def client_settings(
    access: Access, load: Load, run: str, slots: Mapping[int, SlotRanges], in_network: bool = True,
    side: str = "main", first_lane: int = 0, clients: int | None = None, shards: Sequence[int] | None = None,
) -> ClientSettings:  # fmt: skip
    """Settings of one client process. Outside the stack's network it uses the published ports.

    `clients` (default: all of `load`) send their share of the rate. They use the stack's endpoint, if it has one. Those that are
    cut off with a primary could not reach that, so they go to the nodes.
    """
    inventory = access.inventory
    proxy = _endpoint_for_clients(inventory) if side != CUT_OFF else None

    def address(name: str) -> tuple[str, int]:
        node = inventory.node(name)
        return inside_endpoint(node) if in_network else endpoint(node)

    return ClientSettings(
        run=run,
        discovery="endpoint" if proxy else DISCOVERY.get(inventory.topology, "direct"),
        endpoint=proxy.reach("write", in_network) if proxy else ("", 0),
        nodes=tuple(DataNode(node.name, *address(node.name)) for node in inventory.data_nodes),
        username="app",
        password=access.credentials.password("app"),
        lanes=plan_lanes(run, load.clients if clients is None else clients, slots, first_lane, shards),
        sentinels=tuple(address(node.name) for node in inventory.sentinels),
        service=inventory.sentinel.service if inventory.sentinel else "",
        side=side,
        rate=load.rate / max(load.clients, 1),
        closed_loop=load.closed_loop,
        mode=load.mode,
        acks=load.acks,
        acks_ms=load.acks_ms,
        read_every=load.read_every,
        retries=load.retries,
        connect_timeout=load.connect_timeout,
        request_timeout=load.request_timeout,
        payload_bytes=load.payload_bytes,
        remap=address_remap(inventory, in_network),
        ca=inventory.ca,
        record=load.record,
        reconnect_every=load.reconnect_every,
        patience_seconds=load.patience_seconds,
    )


def _endpoint_for_clients(inventory: Inventory) -> EndpointEntry | None:
    """The one on the Docker host that the drill spares."""
    return next((entry for entry in inventory.endpoints if entry.docker_host == inventory.helper_host), None)


def new_connection_settings(access: Access, in_network: bool) -> dict[str, Any]:
    """The fields of `ClientSettings` that may change while clients run, as plain data: passwords, certificates and ports."""
    settings = client_settings(access, Load(), "", {}, in_network).to_data()
    return {name: settings[name] for name in ("nodes", "sentinels", "endpoint", "remap", "password", "ca")}


def workload_settings(
    access: Access, load: Load, run: str, slots: Mapping[int, SlotRanges], workloads: Sequence[str], seed: int, shared: str,
    in_network: bool = True, side: str = "main", shards: Sequence[int] | None = None, origin_url: str = "",
) -> WorkloadSettings:  # fmt: skip
    """Settings of one process that plays workloads. They wait for replicas if the load does.

    Instances that reach only some `shards` use the keys there in place of all others.
    """
    lanes = plan_lanes(run, HASH_TAGS, slots)
    reachable = next((lane for lane in lanes if shards is None or lane.shard in shards), lanes[0])
    lanes = tuple(lane if shards is None or lane.shard in shards else reachable for lane in lanes)
    return WorkloadSettings(
        client=replace(client_settings(access, load, run, slots, in_network, side), lanes=()),
        workloads=tuple(workloads),
        prefix=f"{KEY_PREFIX}:{run}",
        tags=tuple(lane.key.partition("{")[2].partition("}")[0] or f"{run}-{lane.lane}" for lane in lanes),
        seed=seed,
        shared=shared,
        wait_replicas=load.acks if load.mode == "wait" else 0,
        origin_url=origin_url,
    )
