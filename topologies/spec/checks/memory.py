"""Memory for data, backlog and snapshots; eviction."""

from collections.abc import Iterator

from topologies.spec.fields.stack import Spec
from topologies.spec.problems import SpecFinding, refuse, warn
from topologies.util.byte_sizes import MIB, write_bytes

MIN_MAXMEMORY_BYTES = 16 * MIB
"""An empty server uses about 1 MB, links of a cluster and clients some more."""
SMALL_BACKLOG_BYTES = 16 * MIB
MIN_REPLICA_BUFFER_BYTES = MIB // 8
"""An idle replica holds a block of 20 kB, and is disconnected when it holds a quarter of the limit for a minute."""
MIN_HEADROOM, SAFE_HEADROOM = 0.1, 0.5


def memory(spec: Spec) -> Iterator[SpecFinding]:
    """Memory for data, the backlog, and snapshots while clients write."""
    memory, backlog = spec.memory, spec.replication.backlog
    size = write_bytes(memory.maxmemory)
    if memory.maxmemory < MIN_MAXMEMORY_BYTES:
        why = "which to the server means no limit" if memory.maxmemory == 0 else "which is too little for a server and its links"
        yield refuse("memory.maxmemory", size, why, f"use {write_bytes(MIN_MAXMEMORY_BYTES)} or more")
    elif spec.replica_count and backlog > memory.maxmemory // 2:
        yield refuse(
            "replication.backlog",
            write_bytes(backlog),
            f"but counts against memory.maxmemory {size}, so little is left for data",
            f"use {write_bytes(memory.maxmemory // 4)} or less, or more memory.maxmemory",
            "memory.maxmemory",
            "replicas",
        )
    elif spec.replica_count and backlog > memory.maxmemory // 4:
        yield warn(
            "replication.backlog",
            write_bytes(backlog),
            f"and counts against memory.maxmemory {size}",
            f"use {write_bytes(memory.maxmemory // 4)} or less, or more memory.maxmemory",
            "memory.maxmemory",
            "replicas",
        )
    if spec.replica_count and backlog < SMALL_BACKLOG_BYTES and "backlog" in spec.replication.model_fields_set:
        yield warn(
            "replication.backlog",
            write_bytes(backlog),
            "so a short outage of a replica under writes ends in a full copy",
            "use write rate x tolerated outage, for example 64mb for a minute at 1 MB/s",
            "replicas",
        )
    yield from _replica_buffer(spec)
    headroom, forks = memory.copy_on_write_headroom, spec.persistence.policy != "none" or spec.replica_count > 0
    if forks and headroom < SAFE_HEADROOM:
        severity, why = (refuse, "but") if headroom < MIN_HEADROOM else (warn, "and")
        yield severity(
            "memory.copy_on_write_headroom",
            headroom,
            f"{why} a snapshot under writes needed 61 % of maxmemory, then the container is killed for its memory",
            "use 0.6 or more",
            "persistence.policy",
            "replicas",
        )


def _replica_buffer(spec: Spec) -> Iterator[SpecFinding]:
    path, buffer, backlog = "replication.replica_buffer", spec.replication.replica_buffer, spec.replication.backlog
    if not spec.replica_count:
        return
    remedy = f"use {write_bytes(max(backlog, MIN_REPLICA_BUFFER_BYTES))} or more"
    if not buffer:
        yield refuse(path, 0, "which to the server means no limit, so one slow replica can fill the memory", remedy, "replicas")
    elif buffer < MIN_REPLICA_BUFFER_BYTES:
        yield refuse(path, write_bytes(buffer), "so even an idle replica is disconnected again and again", remedy, "replicas")
    elif buffer < backlog:
        yield warn(
            path,
            write_bytes(buffer),
            f"but the server takes at least the backlog of {write_bytes(backlog)}",
            remedy,
            "replication.backlog",
            "replicas",
        )


def eviction(spec: Spec) -> Iterator[SpecFinding]:
    eviction, policy = spec.memory.eviction, spec.persistence.policy
    if eviction.startswith("volatile-"):
        yield warn(
            "memory.eviction",
            eviction,
            "so keys without expiry are never evicted, and writes are refused when only those are left",
            "use it where every key has an expiry, else allkeys-lru or noeviction",
        )
    elif eviction == "noeviction" and policy == "none":
        yield warn(
            "memory.eviction", eviction, "so a full cache refuses writes", "use allkeys-lru for a cache", "persistence.policy"
        )
    elif eviction != "noeviction" and spec.uses_aof:
        yield warn(
            "memory.eviction",
            eviction,
            f"so acknowledged writes go when memory is full, whatever persistence.policy {policy} keeps",
            "use noeviction for data that must stay, or persistence.policy none for a cache",
            "persistence.policy",
        )
