"""Replaces redis_exporter while a server refuses new connections: the exporter opens one for every scrape.

The metrics that alerts need are read over the agent's lasting connection and get the exporter's names, so their series continue.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from topologies.monitoring.exposition import label_text
from topologies.servers.replies import info_fields

BY_INFO_FIELD = {
    "uptime_in_seconds": "redis_uptime_in_seconds",
    "connected_clients": "redis_connected_clients",
    "cluster_connections": "redis_cluster_connections",
    "maxclients": "redis_max_clients",
    "rejected_connections": "redis_rejected_connections_total",
    "evicted_clients": "redis_evicted_clients_total",
    "client_output_buffer_limit_disconnections": "redis_client_output_buffer_limit_disconnections_total",
    "total_commands_processed": "redis_commands_processed_total",
    "used_memory": "redis_memory_used_bytes",
    "mem_not_counted_for_evict": "redis_mem_not_counted_for_eviction_bytes",
    "maxmemory": "redis_memory_max_bytes",
    "evicted_keys": "redis_evicted_keys_total",
    "sync_full": "redis_replica_resyncs_full",
    "loading": "redis_loading_dump_file",
    "aof_enabled": "redis_aof_enabled",
    "rdb_changes_since_last_save": "redis_rdb_changes_since_last_save",
    "rdb_last_bgsave_status": "redis_rdb_last_bgsave_status",
    "aof_last_write_status": "redis_aof_last_write_status",
    "aof_last_bgrewrite_status": "redis_aof_last_bgrewrite_status",
    "cluster_slots_assigned": "redis_cluster_slots_assigned",
}
STATUSES = {"ok": "1", "err": "0"}


def exporter_has_failed(exported: str) -> bool:
    return "\nredis_up 0\n" in exported


def metrics_from_info(ask: Callable[..., Any]) -> str:
    """Read a server's metrics; empty if it does not answer. `ask` sends a command, and returns None without a reply."""
    fields = info_fields(ask("INFO", "all") or "")
    if fields.get("cluster_enabled") == "1" and fields.get("loading") == "0":
        fields |= info_fields(ask("CLUSTER", "INFO") or "")
    lines = list(metrics(fields))
    if service := _parts(fields.get("master0", "")).get("name"):
        has_quorum = ask("SENTINEL", "CKQUORUM", service) is not None
        lines.append(_line("redis_sentinel_master_ckquorum_status", str(int(has_quorum)), master_name=service))
    return "".join(lines)


def metrics(fields: Mapping[str, str]) -> Iterator[str]:
    """One line per series, from the fields of INFO. Pure."""
    if "maxmemory_policy" in fields:
        yield _line("redis_instance_info", "1", role=fields.get("role", ""), maxmemory_policy=fields["maxmemory_policy"])
    for name, value in fields.items():
        section, _, subject = name.partition("_")
        parts = _parts(value)
        if name in BY_INFO_FIELD:
            yield _line(BY_INFO_FIELD[name], STATUSES.get(value, value))
        elif section == "errorstat" and parts.get("count", "").isdecimal():  # scripts choose these names
            yield _line("redis_errors_total", parts["count"], err=subject)
        elif section == "cmdstat":
            yield _line("redis_commands_total", parts["calls"], cmd=subject)
            yield _line("redis_commands_rejected_calls_total", parts["rejected_calls"], cmd=subject)
        elif re.fullmatch(r"slave\d+", name):
            replica = {"slave_ip": parts["ip"], "slave_port": parts["port"], "slave_state": parts["state"]}
            yield _line("redis_connected_slave_lag_seconds", parts["lag"], **replica)


def _parts(value: str) -> dict[str, str]:
    """Parse a value such as `calls=1,usec=5`."""
    return dict(re.findall(r"(\w+)=([^,]*)", value))


def _line(name: str, value: str, **labels: str) -> str:
    return f"{name}{{{label_text(labels)}}} {value}\n"
