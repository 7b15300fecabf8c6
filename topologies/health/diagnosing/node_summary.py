"""Summarizes each node for `status`: role, shard, slots, lag, memory and persistence. Pure."""

from dataclasses import dataclass
from datetime import UTC, datetime

from topologies.health.diagnosing.replication_problems import lagging_replicas, sentinel_view_problems
from topologies.health.observing.observation import PLACEHOLDER, NodeState, Observation, lag_bytes
from topologies.health.observing.shards import live_shards
from topologies.servers.replies import format_slots, slot_total
from topologies.stack.inventory import Inventory, NodeEntry


@dataclass(frozen=True)
class NodeSummary:
    """One node. Sizes are in bytes; None where a figure does not apply or is not known."""

    node: str
    provisioned_role: str
    role: str | None
    follows: str | None
    shard: int | None
    slots: str | None
    slot_count: int | None
    offset: int | None
    lag_bytes: int | None
    used_memory_bytes: int | None
    maxmemory_bytes: int | None
    keys: int | None
    persistence: str | None
    version: str | None
    health: str
    problem: str | None
    container: str
    address: str
    host_port: int
    certificate_expires: str | None = None
    is_standby: bool = False
    standby_lag_seconds: int | None = None


def describe_persistence(state: NodeState) -> str | None:
    """Describe a node's persistence: `aof, ok`, `aof, rewrite running`, `no aof, snapshot failed` …"""
    if state.info is None:
        return None
    kept = state.info.persistence
    kind = "aof" if kept.aof_enabled else "no aof"
    if kept.loading:
        return f"{kind}, loading"
    if state.missing_files:
        return f"{kind}, files missing"
    if not kept.is_ok:
        failed = "write" if not kept.aof_last_write_ok else "rewrite" if not kept.aof_last_rewrite_ok else "snapshot"
        return f"{kind}, {failed} failed"
    running = "rewrite" if kept.rewrite_in_progress else "snapshot" if kept.save_in_progress else ""
    return f"{kind}, {running} running" if running else f"{kind}, ok"


def node_health(observation: Observation, inventory: Inventory, name: str) -> str:
    """One or two words about one node, for tables."""
    node = observation.of(name)
    link = node.replication
    broken = link is not None and link.role == "replica" and not link.link_up
    primaries = tuple(node.name for node in observation.nodes if node.is_primary)
    view = None if observation.is_standby else node.sentinel
    checks = (
        (node.foreign, "not ours"),
        (not node.reachable, "unreachable"),
        (node.loading, "loading"),
        (node.info is not None and not node.info.persistence.is_ok, "cannot persist"),
        (bool(node.missing_files), "files missing"),
        (node.is_unplaced, "blank"),
        (node.is_primary and node.unconfirmed, "refuses writes"),
        (broken and link is not None and link.sync_in_progress, "synchronising"),
        (broken, "link down"),
        (any(problem.nodes[0] == name for problem in lagging_replicas(observation, inventory)), "lagging"),
        (node.missing_keys > 0, "lacks keys"),
        (node.cluster is not None and not node.cluster.state_ok, "cluster fail"),
        (view is not None and any(sentinel_view_problems(name, view, inventory, primaries)), "incomplete view"),
    )
    return next((word for is_so, word in checks if is_so), "ok")


def summarize_nodes(observation: Observation, inventory: Inventory) -> list[NodeSummary]:
    """All nodes: data nodes by shard first, sentinels last."""
    shard_of = {name: shard.number for shard in live_shards(observation, inventory).values() for name in shard.nodes}
    return [
        _summarize(entry, observation, inventory, shard_of.get(entry.name))
        for entry in (*inventory.data_nodes, *inventory.sentinels)
    ]


def _summarize(entry: NodeEntry, observation: Observation, inventory: Inventory, shard: int | None) -> NodeSummary:
    state = observation.of(entry.name)
    slots = state.cluster.slots if state.cluster else None
    info = state.info
    role: str | None = "sentinel" if entry.is_sentinel else info.replication.role if info else None
    return NodeSummary(
        node=entry.name,
        provisioned_role=entry.role,
        role=role if state.reachable else None,
        follows=_followed(entry, state, inventory),
        shard=shard,
        slots=format_slots(slots) if slots else None,
        slot_count=slot_total(slots) if slots is not None else None,
        offset=info.replication.offset if info else None,
        lag_bytes=lag_bytes(observation, inventory, entry.name),
        used_memory_bytes=info.used_memory_bytes if info else None,
        maxmemory_bytes=info.maxmemory_bytes if info else None,
        keys=info.keys if info else None,
        persistence=describe_persistence(state),
        version=info.version if info else None,
        health=node_health(observation, inventory, entry.name),
        problem=state.problem,
        container=entry.container,
        address=f"{entry.address}:{entry.port}",
        host_port=entry.host_port,
        certificate_expires=datetime.fromtimestamp(state.certificate.expires, UTC).isoformat() if state.certificate else None,
        is_standby=state.is_standby,
        standby_lag_seconds=info.replication.standby_lag_seconds if info else None,
    )


def _followed(entry: NodeEntry, state: NodeState, inventory: Inventory) -> str | None:
    """The primary that a replica follows or a sentinel watches; its address if it is outside the stack."""
    if entry.is_sentinel:
        watched = state.sentinel.watched if state.sentinel else None
        address, port = (watched.address, watched.port) if watched else (None, 0)
    else:
        link = state.replication
        address, port = (link.primary_address, link.primary_port or 0) if link else (None, 0)
    if address is None or (address, port) == PLACEHOLDER:
        return None
    node = inventory.at(address, port)
    return node.name if node else f"{address}:{port}"
