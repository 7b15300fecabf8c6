"""Changes that a test machine can make to a running stack. Together they cover every field, and each class of parameter.

Fields that stop no node share a change, because a single restart would show. A change builds on those before it.
"""

from dataclasses import dataclass

SMALL = {"memory": {"maxmemory": "128mb"}, "data": {"on_destroy": "delete"}}


@dataclass(frozen=True)
class Change:
    """Values by the path of their field, and the words that the dry run must have."""

    values: dict
    says: tuple


QUIET = "no node restarts"
LIVE_FIELDS = {
    "memory.eviction": "volatile-lru",
    "memory.client_buffers": "16mb",
    "memory.pubsub_buffer": "16mb",
    "memory.copy_on_write_headroom": 1,
    "memory.fragmentation_headroom": 1,
    "persistence.policy": "both",
    "persistence.aof.fsync": "always",
    "persistence.rdb.save": [[600, 1]],
    "restart": "after-failover",
    "replication.backlog": "8mb",
    "replication.replica_buffer": "100mb",
    "replication.min_replicas_to_write": 0,
    "replication.max_lag_seconds": 8,
    "replication.diskless_sync_delay_seconds": 1,
    "replication.failover_on_crash": False,
    "sentinel.quorum": 3,
    "sentinel.down_after_seconds": 20,
    "sentinel.failover_timeout_seconds": 30,
    "healing.spread": False,
    "healing.steady_seconds": 60,
    "healing.forget_after_seconds": 600,
    "rotation.passwords": "30d",
    "rotation.certificates": "30d",
    "rotation.ca": "365d",
    "rotation.grace": "90m",
    "limits.clients": 500,
    "limits.core_dumps": True,
    "data.adopt_owner": "0123456789ab",
    "change.surge": True,
    "objectives.writes": "plain",
    "objectives.unavailable": {"crash": 60.5},
    "objectives.others_unavailable": "any",
    "objectives.lost": {"crash": 1.5},
    "objectives.two_primaries": "any",
    "objectives.redundancy": "any",
    "password_only_login": True,
    "app_commands": ["CONFIG GET"],
    "users.reader": "+@read ~*",
    "parameters.hz": 20,
}
BACKUP_FIELDS = {
    "backup.schedule": "0 4 1 1 *",
    "backup.time_zone": "Europe/Berlin",
    "backup.rehearsal": "0 5 1 1 *",
    "backup.source": "primary",
    "backup.max_lag_seconds": 20,
    "backup.pause_milliseconds": 100,
    "backup.rate_limit": "300mb",
    "backup.max_shrink_percent": 90,
    "backup.point_in_time": True,
    "backup.retention": {"last": 2, "hourly": 1, "daily": 1, "weekly": 1, "monthly": 1, "window_hours": 1},
    "backup.retention.point_in_time_hours": 2,
    "backup.objectives": {"rpo_seconds": 40_000_000, "rto_seconds": 600, "rehearsal_hours": 9000, "lag_seconds": 60},
}
CONTAINER_FIELDS = {
    "limits.processes": 8000,
    "limits.files": 15000,
    "limits.cpus": 1,
    "limits.stop_timeout_seconds": 45,
    "labels.team": "shop",
}
STORIES = {
    "sentinel": (
        {"topology": "sentinel", "replicas": 2, **SMALL},
        [
            Change(LIVE_FIELDS, (QUIET, "the user app gets other rights")),
            Change(
                {"parameters.io-threads": 2},
                (
                    "node-1 restart one after the other for io-threads",
                    "node-1 first hands the role of primary to node-2 or node-3",
                ),
            ),
            Change({"sentinel.service": "other", "users.reader": None}, (QUIET, "the user reader is removed")),
            Change({"replicas": 1, "sentinel.count": 5}, (QUIET, "connections to node-3 close for good")),
            Change(CONTAINER_FIELDS, ("node-3 starts for the time of the replacement", "are replaced one after the other")),
        ],
    ),
    "tls": (
        {"topology": "sentinel", "replicas": 1, "tls": {"mode": "preferred"}, **SMALL},
        [
            Change({"replicas": 2}, (QUIET,)),
            Change({"tls.mode": "required"}, ("connections without TLS are no longer accepted",)),
        ],
    ),
    "replication": (
        {"topology": "replication", "replicas": 1, **SMALL},
        [
            Change({"parameters.tcp-backlog": 128}, ("other for tcp-backlog", "node-1 takes the role of primary back")),
            Change({"parameters.tcp-backlog": None}, ("other for tcp-backlog",)),
            Change({"parameters.databases": 4, "labels.team": "shop"}, ("node-2, node-1 are replaced",)),
            Change({"memory.maxmemory": "64mb", "endpoint.wait_seconds": 5}, (QUIET,)),
            Change({"endpoint.name": "cache"}, (QUIET, "connections through endpoint close")),
            Change({"topology": "sentinel"}, (QUIET,)),
        ],
    ),
    "cluster": (
        {"topology": "cluster", "engine": {"version": "7.4"}, **SMALL},
        [
            Change({"cluster.node_timeout_seconds": 20, "cluster.full_coverage": True}, (QUIET,)),
            Change({"parameters.io-threads": 2}, ("node-3-1 first hands the role of primary to node-3-2",)),
            Change({"shards": 4}, (QUIET, "while slots move")),
            Change({"engine.version": "8.0"}, ("are replaced one after the other",)),
        ],
    ),
    "standalone": (
        {"topology": "standalone", "engine": {"version": "7.0"}, **SMALL},
        [
            Change({"parameters.databases": 4}, ("node-1 restarts for databases", "its keys are not served until it is back")),
            Change({**BACKUP_FIELDS, "change.accept_loss": True, "passwordless_login": True}, (QUIET,)),
            Change({"engine": {"name": "valkey", "version": "8.1"}}, ("node-1 is replaced",)),
            Change({"engine.image": "redis-topologies/node:valkey-9.1", "engine.version": None}, ("node-1 is replaced",)),
            Change({"passwordless_login": False, "network.address": "127.0.0.2"}, ("new addresses",)),
            Change({"network.address": None, "network.publish": False}, ("node-1 is replaced",)),
        ],
    ),
}
ELSEWHERE = {
    "cannot change while a stack is up": ("network.subnet", "network.announce", "network.announce_hosts", "data.folder"),
    "counts only when a stack is created or removed": ("restore_from", "data.on_destroy"),
    "needs further machines": ("hosts", "standby_of"),
    "needs files, images or ports of the user": (
        "tls.ca", "backup.ca", "backup.repository", "passwords", "engine.user", "engine.modules", "network.port_base",
    ),
    "reaches only the monitoring container, which all stacks share": ("monitoring",),
}  # fmt: skip
"""The fields that only `tests/unit/provision/test_every_field.py` changes, by the reason."""
