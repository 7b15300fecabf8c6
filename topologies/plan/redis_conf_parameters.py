"""The declared server parameters, formatted as servers report them, so that they can be compared with live values."""

from topologies.plan.memory import PUBSUB_BUFFER, client_buffers, client_limits
from topologies.plan.nodes import Kind
from topologies.spec.default_objectives import policy_of
from topologies.spec.fields.backup import AOF_TIMESTAMPS
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import DATA_PORT, SENTINEL_PORT
from topologies.spec.server_parameters import parameter_text
from topologies.util.byte_sizes import MIB

SMALLEST_BACKLOG_BYTES = 16384
"""The server raises a smaller value to this one."""
BACKLOG_WITHOUT_REPLICAS = MIB
"""Backlog limit for nodes without replicas.

A backup connects as a replica, after which the server keeps a backlog for an hour. That counts against maxmemory, so a large one
would make a nearly full server refuse writes or evict keys after each backup.
"""
DEFAULT_LONGEST_STRING = 512 * MIB
EVICTION_SAMPLES = 16
"""Redis 8.8 answers OOM when a sample finds no key. With its default of 5, that happens after values have grown."""


def data_node_parameters(spec: Spec) -> dict[str, str]:
    """Parameters of every data node, as CONFIG GET shows them. The spec's own `parameters` win."""
    memory, replication = spec.memory, spec.replication
    backlog = replication.backlog if spec.replica_count else min(replication.backlog, BACKLOG_WITHOUT_REPLICAS)
    values: dict[str, str] = {
        **({} if spec.announces_published_ports else {"port": str(DATA_PORT)}),  # else each node has its own
        "protected-mode": "no",  # users and passwords guard every address
        "maxclients": str(spec.limits.maxclients),
        "maxmemory": str(memory.maxmemory),
        "maxmemory-policy": memory.eviction,
        "appendonly": "yes" if spec.uses_aof else "no",
        "appendfsync": spec.persistence.aof.fsync,
        "save": " ".join(f"{seconds} {changes}" for seconds, changes in spec.persistence.rdb.save) if spec.uses_rdb else "",
        "repl-backlog-size": str(max(backlog, SMALLEST_BACKLOG_BYTES)),
        "repl-diskless-sync": "yes",
        "repl-diskless-sync-delay": str(replication.diskless_sync_delay_seconds),
        "min-replicas-to-write": str(replication.min_replicas_to_write),
        "min-replicas-max-lag": str(replication.max_lag_seconds),
        **client_limits(client_buffers(spec), memory.pubsub_buffer or PUBSUB_BUFFER, replication.replica_buffer),
    }
    if memory.maxmemory < DEFAULT_LONGEST_STRING:
        # Otherwise one SETRANGE or SETBIT with a huge offset could get the server OOM-killed.
        values["proto-max-bulk-len"] = str(max(MIB, memory.maxmemory))
    if spec.engine.name == "redis" and memory.eviction != "noeviction":
        values["maxmemory-samples"] = str(EVICTION_SAMPLES)
    if spec.topology == "cluster":
        values |= {
            "cluster-enabled": "yes",
            "cluster-node-timeout": str(round(spec.cluster.node_timeout_seconds * 1000)),
            "cluster-require-full-coverage": "yes" if spec.cluster.full_coverage else "no",
        }
    if spec.network.announce:
        values["cluster-announce-hostname"] = spec.network.announce
    if spec.announces_published_ports:
        values["cluster-preferred-endpoint-type"] = "hostname"
    if policy_of(spec).fails_over_at_once:
        values["crash-memcheck-enabled"] = "no"  # else a server tests all its memory between a segfault and its exit
    if spec.backup.point_in_time:
        values[AOF_TIMESTAMPS] = "yes"
    return values | {name: parameter_text(value) for name, value in spec.parameters.items()}


def tls_parameters(spec: Spec, kind: Kind) -> dict[str, str]:
    """Further parameters of data nodes or sentinels, as CONFIG GET shows them; nothing without TLS.

    Clients prove who they are by their passwords, so they need no certificate.
    """
    if not spec.tls.is_on:
        return {}
    port = SENTINEL_PORT if kind == "sentinel" else DATA_PORT
    links = "yes" if spec.encrypts_links else "no"
    return {
        **({} if spec.announces_published_ports else {"port": str(port), "tls-port": str(port + 1)}),
        **({} if spec.tls.accepts_plaintext else {"port": "0"}),
        "tls-auth-clients": "no",
        "tls-replication": links,
        **({"tls-cluster": "yes"} if spec.topology == "cluster" else {}),
    }


def sentinel_parameters(spec: Spec) -> dict[str, str]:
    """Settings of the watched service, as SENTINEL SET and SENTINEL MASTER name them; nothing without sentinels."""
    if spec.topology != "sentinel":
        return {}
    return {
        "down-after-milliseconds": str(round(spec.sentinel.down_after_seconds * 1000)),
        "failover-timeout": str(spec.sentinel.failover_timeout_seconds * 1000),
        "parallel-syncs": "1",
    }
