"""Failover in a cluster, restart policy, lag limits, and the time that a node gets to stop."""

from collections.abc import Iterator

from topologies.spec.checks.sentinel import detection_time
from topologies.spec.fields.stack import Spec
from topologies.spec.problems import SpecFinding, refuse, warn
from topologies.util.byte_sizes import write_bytes
from topologies.util.plural import plural

STOP_SECONDS = 21
"""Handover 6, shutdown-timeout 10, margin 5; saving comes on top."""
SAVE_BYTES_PER_SECOND = 100e6
"""A slow disk; 250 MB/s were measured."""


def restart_policy(spec: Spec) -> Iterator[SpecFinding]:
    """Restart policy and persistence: a primary that restarts empty before a failover makes its replicas empty, too."""
    policy = spec.persistence.policy
    fails_over = spec.topology in ("sentinel", "cluster") and spec.replica_count > 0
    if spec.restart == "immediate" and not spec.uses_aof and spec.replica_count:
        others = "after-failover or never" if fails_over else "never"
        yield refuse(
            "restart",
            spec.restart,
            f"but with persistence.policy {policy} a primary comes back without its last writes and its replicas copy that",
            f"use {others}, or persistence.policy aof or both",
            "persistence.policy",
            "replicas",
            "topology",
        )
    if spec.restart == "after-failover" and not fails_over:
        why = (
            f"a {spec.topology} topology has no automatic failover"
            if spec.replica_count
            else "there is no replica that could take over"
        )
        safe = "immediate or never" if spec.uses_aof or not spec.replica_count else "never"
        yield refuse(
            "restart",
            spec.restart,
            f"but {why}",
            f"use {safe}",
            "topology",
            "replicas",
        )


def stopping(spec: Spec) -> Iterator[SpecFinding]:
    """Save points, and enough time to save on a clean stop."""
    policy = spec.persistence.policy
    if spec.uses_rdb and not spec.persistence.rdb.save:
        yield refuse(
            "persistence.rdb.save",
            [],
            f"but persistence.policy {policy} takes snapshots at save points",
            "give at least one, for example [[3600, 1]]",
            "persistence.policy",
        )
    save = spec.memory.maxmemory / SAVE_BYTES_PER_SECOND if spec.uses_rdb else 0
    needed = int(STOP_SECONDS + save) + 1
    if needed > spec.limits.stop_timeout_seconds:
        yield warn(
            "limits.stop_timeout_seconds",
            spec.limits.stop_timeout_seconds,
            f"but handing over and saving {write_bytes(spec.memory.maxmemory)} can take {needed} s, then the server is killed",
            f"use {needed} or more",
            "memory.maxmemory",
            "persistence.policy",
        )


def lag_limits(spec: Spec) -> Iterator[SpecFinding]:
    """When a primary without its replicas stops acknowledging writes."""
    replication, replicas = spec.replication, spec.replica_count
    least, lag = replication.min_replicas_to_write, replication.max_lag_seconds
    path, lag_path = "replication.min_replicas_to_write", "replication.max_lag_seconds"
    if least > replicas:
        have = f"has only {plural(replicas, 'replica')}" if replicas else "has no replicas"
        yield refuse(
            path,
            least,
            f"but each primary {have}, so it would refuse every write",
            f"use 0 to {replicas}" if replicas else "use 0",
            "replicas",
            "topology",
        )
    elif least and least == replicas:
        yield warn(
            path,
            least,
            f"and each primary has {plural(replicas, 'replica')}, so writes stop whenever one of them is away",
            f"use {least - 1}, or more replicas",
            "replicas",
        )
    if spec.topology == "sentinel" and not least and replicas:
        yield warn(
            path,
            least,
            "so an isolated primary acknowledges writes that the failover loses (5,422 in 15 s measured)",
            "use 1" if replicas > 1 else "use 2 replicas, and 1 here",
            "topology",
            "replicas",
        )
    if not least and "max_lag_seconds" in replication.model_fields_set:
        yield warn(lag_path, lag, f"but has no effect while {path} is 0", f"remove it, or use {path} 1 or more", path)
    if least and lag == 1:
        yield warn(lag_path, lag, "but replicas report once a second, so a short stall refuses writes", "use 2 or more", path)
    if least and spec.topology == "sentinel" and lag > max(spec.sentinel.down_after_seconds, 2):
        yield warn(
            lag_path,
            lag,
            f"but a replica is promoted after {spec.sentinel.down_after_seconds:g} s, and later writes to the old one are lost",
            f"use {max(2, int(spec.sentinel.down_after_seconds))} or less",
            "sentinel.down_after_seconds",
            path,
        )
    delay = replication.diskless_sync_delay_seconds
    if delay and replicas == 1:
        yield warn(
            "replication.diskless_sync_delay_seconds",
            delay,
            "but each primary has one replica, so a full resync has nobody to wait for",
            "use 0",
            "replicas",
        )


def cluster(spec: Spec) -> Iterator[SpecFinding]:
    if spec.topology != "cluster":
        return
    yield from detection_time("cluster.node_timeout_seconds", spec.cluster.node_timeout_seconds)
    if spec.cluster.full_coverage:
        yield warn(
            "cluster.full_coverage",
            True,
            "so one shard that is down stops all others too (0.8 to 1.3 s per failover measured)",
            "use false, unless half of the keys are worse than none",
        )
