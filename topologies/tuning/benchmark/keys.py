"""The keys of a benchmark: where they go, whether they fit, and their removal."""

import secrets
from collections.abc import Mapping, Sequence
from itertools import batched

from redis.crc import key_slot

from topologies.errors import CheckFailed, ToolkitError, UsageError
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.slots import cluster_slots
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet
from topologies.servers.timeouts import LARGE_KEY_TIMEOUTS
from topologies.stack.inventory import Access, Inventory
from topologies.tuning.benchmark.result import LoadSettings
from topologies.util.byte_sizes import format_bytes
from topologies.util.waiting import retry

PREFIX = "redis-topologies:benchmark"
USABLE = 0.9
"""Share of maxmemory up to which a benchmark may fill a node. Beyond it, alerts fire."""
ROUNDING = 1.25
"""The allocator rounds a value up by at most this factor."""
KEY_BYTES = 200
"""A key's name, its expiry, and its entries in the server's tables."""
CONNECTION_BYTES = 40_000
REMOVAL_SECONDS = 60.0
"""Enough for a failover."""
RETRY_SECONDS = 1.0
BATCH = 1000


def new_names(count: int) -> list[str]:
    run = secrets.token_hex(3)
    return [f"{PREFIX}:{run}:{number}" for number in range(count)]


def by_primary(names: Sequence[str], observation: Observation, inventory: Inventory) -> dict[str, list[str]]:
    """Group keys by the primary that owns them. Raises CheckFailed if one has none. Pure."""
    primaries = [node.name for node in observation.nodes if node.is_primary]
    if inventory.topology != "cluster":
        if len(primaries) != 1:
            raise CheckFailed(f"stack {inventory.stack} has {len(primaries)} primaries")
        return {primaries[0]: list(names)}
    owners = cluster_slots(observation, inventory).owners
    groups: dict[str, list[str]] = {}
    for name in names:
        slot = key_slot(name.encode())
        if slot not in owners:
            raise CheckFailed(f"slot {slot} of stack {inventory.stack} has no primary")
        groups.setdefault(owners[slot], []).append(name)
    return groups


def require_room(keys: Mapping[str, Sequence[str]], load: LoadSettings, observation: Observation, inventory: Inventory) -> None:
    """Raises UsageError if a primary would refuse the applications' writes, or evict their keys. Pure."""
    value_bytes = ROUNDING * load.value_bytes
    client_bytes = load.connections / len(keys) * (CONNECTION_BYTES + 2 * value_bytes)
    backlog_bytes = inventory.declared.replication.backlog if inventory.replicas else 0  # the load fills it
    for name, own_keys in keys.items():
        info = observation.of(name).info
        if info is None or not info.maxmemory_bytes:
            continue
        used_bytes = max(info.used_memory_bytes, info.data_memory_bytes + backlog_bytes)
        free_bytes = max(0.0, USABLE * info.maxmemory_bytes - used_bytes)
        needed_bytes = len(own_keys) * (KEY_BYTES + value_bytes) + client_bytes
        if needed_bytes > free_bytes:
            raise UsageError(
                f"the benchmark needs about {format_bytes(needed_bytes)} on {name}, which has {format_bytes(free_bytes)} free "
                f"below {USABLE:.0%} of its maxmemory. Nothing was written; lower --keys, --size or --clients, or measure a "
                "stack with more free memory"
            )


def remove_keys(access: Access, names: Sequence[str]) -> None:
    """Remove keys from the primaries that have them now. Raises CheckFailed if some may be left."""
    inventory = access.inventory

    def attempt() -> None:
        with Fleet(access, timeouts=LARGE_KEY_TIMEOUTS) as fleet:
            for primary, own_keys in by_primary(names, observe_fleet(fleet, inventory), inventory).items():
                for batch in batched(own_keys, BATCH, strict=False):
                    fleet.links[primary].ask_all([("UNLINK", name) for name in batch])

    try:
        retry("the removal of the benchmark's keys", attempt, REMOVAL_SECONDS, RETRY_SECONDS, on=ToolkitError)
    except ToolkitError as error:
        raise CheckFailed(
            f"the keys {PREFIX}:* could not be removed, and expire within an hour: {error!s}", Remedy.STATUS(inventory.stack)
        ) from None
