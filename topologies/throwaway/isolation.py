"""Isolates a throwaway stack: strips whatever leads to a real stack, its backups, receivers or hosts. Pure."""

from collections.abc import Mapping
from typing import Any

from topologies.spec.spellings import standard_spelling
from topologies.spec.stored import stored_spec
from topologies.spec.user_names import APPLICATION_USER
from topologies.stack.inventory import Engine

LEFT_OUT = (
    "backup",
    "restore_from",
    "standby_of",
    "network",
    "data",
    "change",
    "monitoring",
    "hosts",
    "healing",
    "passwords",
    "labels",
)
"""Sections that name something outside the stack, or outlive it."""
THIS_MACHINE = "localhost"
CONNECTION_VARIABLES = (
    "REDIS_URL", "REDIS_READ_URL", "REDIS_HOST", "REDIS_PORT", "REDIS_NODES", "REDIS_SENTINELS", "REDIS_SENTINEL_SERVICE",
    "REDIS_USERNAME", "REDIS_PASSWORD", "REDIS_TLS", "REDIS_CA_FILE", "REDIS_NETWORK",
)  # fmt: skip


def isolated(spec: Mapping[str, Any]) -> dict[str, Any]:
    """Keep only the topology, engine, sizes and settings of a spec, whether it comes from a user or an inventory."""
    given = standard_spelling(spec)
    kept = {name: value for name, value in given.items() if name not in LEFT_OUT}
    if isinstance(tls := given.get("tls"), Mapping):  # the key of a real authority must not sign for a throwaway stack
        kept["tls"] = {name: value for name, value in tls.items() if name != "ca"}
    if isinstance(endpoint := given.get("endpoint"), Mapping):  # its name leads to the real stack
        kept["endpoint"] = {name: value for name, value in endpoint.items() if name != "name"}
    if isinstance(network := given.get("network"), Mapping) and network.get("announce") == THIS_MACHINE:
        kept["network"] = {"announce": THIS_MACHINE}
    return {**kept, "data": {"on_destroy": "delete"}}


def left_out(spec: Mapping[str, Any]) -> list[str]:
    """The sections and fields of a spec that `isolated` does not keep."""
    given, kept = standard_spelling(spec), isolated(spec)
    paths = []
    for name, value in given.items():
        if name not in kept:
            paths.append(name)
        elif isinstance(value, Mapping):
            paths += [f"{name}.{field}" for field in value if kept[name].get(field) != value[field]]
    return paths


def without_connection(environment: Mapping[str, str]) -> dict[str, str]:
    """Drop inherited connection variables. No topology sets them all, so those of another stack could leak through."""
    return {name: value for name, value in environment.items() if name not in CONNECTION_VARIABLES}


def copied_spec(stored: Mapping[str, Any], engine: Engine | None = None) -> dict[str, Any]:
    """Turn a stored spec of any release (inventory or backup) into the spec of a copy. `engine` is what the stack runs."""
    data = stored_spec(stored).as_data()
    data["users"].pop(APPLICATION_USER, None)  # a sandbox with all rights has this entry, which no spec may have
    if engine:
        data["engine"] |= {"image": engine.image, "modules": list(engine.modules)}
    others = {"sentinel", "cluster"} - {data["topology"]}  # stored specs have the sections of all topologies
    return {name: value for name, value in data.items() if name not in others}
