"""Server parameters: what each engine version knows, and which ones are set by the toolkit itself.

The lists in topologies/node/parameters/ were read from real servers by toolchain/record_parameters.py.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache

from topologies.paths import PARAMETER_LISTS
from topologies.spec.fields.stack import ParameterValue

_BY_FIELD = {
    "appendfsync": "persistence.aof.fsync",
    "appendonly": "persistence.policy",
    "cluster-enabled": "topology",
    "cluster-node-timeout": "cluster.node_timeout_seconds",
    "cluster-require-full-coverage": "cluster.full_coverage",
    "down-after-milliseconds": "sentinel.down_after_seconds",
    "failover-timeout": "sentinel.failover_timeout_seconds",
    "loadmodule": "engine.modules",
    "loadmodule-ex": "engine.modules",
    "maxclients": "limits.clients",
    "maxmemory": "memory.maxmemory",
    "maxmemory-policy": "memory.eviction",
    "min-replicas-max-lag": "replication.max_lag_seconds",
    "min-replicas-to-write": "replication.min_replicas_to_write",
    "port": "network.port_base",
    "quorum": "sentinel.quorum",
    "repl-backlog-size": "replication.backlog",
    "repl-diskless-sync-delay": "replication.diskless_sync_delay_seconds",
    "replicaof": "replicas",
    "save": "persistence.rdb.save",
}
"""Parameters, and settings of sentinels, that a field of the spec sets."""

_BY_TOOLKIT = {
    "users and passwords are made by the toolkit": (
        "aclfile", "auth-pass", "auth-user", "masterauth", "masteruser", "primaryauth", "primaryuser",
    ),
    "addresses are planned by the toolkit": (
        "bind", "bind-source-addr", "cluster-announce-bus-port", "cluster-announce-hostname", "cluster-announce-ip",
        "cluster-announce-port", "cluster-announce-tls-port", "cluster-port", "cluster-preferred-endpoint-type",
        "protected-mode", "replica-announce-ip", "replica-announce-port", "replica-announced",
        "cluster-announce-client-ipv4", "cluster-announce-client-ipv6", "cluster-announce-client-port",
        "cluster-announce-client-tls-port", "cluster-announce-human-nodename", "rdma-bind", "rdma-port",
    ),
    "files of a node have fixed places on its data volume": (
        "appenddirname", "appendfilename", "cluster-config-file", "dbfilename", "dir", "include", "logfile", "pidfile",
    ),
    "the start script runs the server as a child and hands over before it stops": (
        "daemonize", "shutdown-on-sigint", "shutdown-on-sigterm", "shutdown-timeout", "supervised",
    ),
    "sentinels repoint one replica at a time, so that the others keep serving": ("parallel-syncs",),
    "a node is recognised by its process title": ("proc-title-template", "set-proc-title"),
    "full copies go straight to the replica, the data volume needs no room for a second copy": ("repl-diskless-sync",),
    "a replica that takes writes loses them at its next full copy": ("replica-read-only",),
    "the toolkit needs the server's own command names": ("rename-command",),
}  # fmt: skip
OWNED: Mapping[str, tuple[str, str]] = {
    **{name: (f"belongs to {field}", f"use {field}") for name, field in _BY_FIELD.items()},
    "client-output-buffer-limit": (
        "has a field for each kind of client",
        "use memory.client_buffers (ordinary clients), memory.pubsub_buffer (subscribers) or replication.replica_buffer",
    ),
    "requirepass": (
        "a spec holds no password",
        "put it into a file, and write `passwords: {app: {file: PATH}}` and `password_only_login: true`",
    ),
    "user": ("belongs to users", "use users, and passwords for passwords of your own"),
    **{name: (f"cannot be set, because {why}", "remove it") for why, names in _BY_TOOLKIT.items() for name in names},
}
"""Parameter -> (why a spec must not set it, what to do)."""
SERVER_SIZE = re.compile(r"\d{1,16}(?:[kmg]?b|[kmg])?", re.IGNORECASE)
"""Sizes that the server itself reads: unlike those of the spec's own fields, without decimals, spaces and `mib`."""


@dataclass(frozen=True)
class Parameter:
    """One server parameter; `live` when CONFIG SET changes it at run time, otherwise it is read at the start."""

    name: str
    live: bool
    kind: str
    limits: tuple[int, int] | None = None
    choices: tuple[str, ...] = ()


@dataclass(frozen=True)
class ParameterTable:
    """The parameters of one engine version; `aliases` maps old names to current ones."""

    engine: str
    version: str
    exact_version: str
    parameters: Mapping[str, Parameter]
    aliases: Mapping[str, str]

    def find(self, name: str) -> Parameter | None:
        """The parameter of that name or alias."""
        return self.parameters.get(self.aliases.get(name, name))


@cache
def parameter_table(engine: str, version: str) -> ParameterTable | None:
    """The recorded list of an engine and its major.minor version; None when there is none."""
    source = PARAMETER_LISTS / f"{engine}-{version}.json"
    if not source.is_file():
        return None
    content = json.loads(source.read_text())
    known = content["parameters"]
    return ParameterTable(
        engine=engine,
        version=version,
        exact_version=content["version"],
        parameters={
            name: Parameter(
                name=name,
                live=entry["live"],
                kind=entry["type"],
                limits=tuple(entry["range"]) if "range" in entry else None,
                choices=tuple(entry.get("choices", ())),
            )
            for name, entry in known.items()
            if "alias_of" not in entry
        },
        aliases={name: entry["alias_of"] for name, entry in known.items() if "alias_of" in entry},
    )


@cache
def parameter_defaults(engine: str, version: str) -> dict[str, str]:
    """The engine's own value of each parameter; nothing for a version that was not recorded."""
    source = PARAMETER_LISTS / f"{engine}-{version}.json"
    if not source.is_file():
        return {}
    known = json.loads(source.read_text())["parameters"]
    return {name: entry["default"] for name, entry in known.items() if "default" in entry}


@cache
def recorded() -> tuple[tuple[str, str], ...]:
    """Every (engine, version) with a list."""
    return tuple(
        (engine, version) for engine, _, version in (p.stem.partition("-") for p in sorted(PARAMETER_LISTS.glob("*.json")))
    )


def parameter_text(value: ParameterValue) -> str:
    """A value as the configuration file writes it."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    return str(value)
