"""A spec in half a sentence."""

from topologies.spec.fields.stack import Spec
from topologies.util.plural import plural


def shape(spec: Spec, engine: str = "") -> str:
    """For example `3 shards, each 1 primary and 1 replica; redis 8.0`. `engine` replaces the last part."""
    replicas = plural(spec.replica_count, "replica")
    nodes = {
        "standalone": "one node",
        "replication": f"1 primary and {replicas}",
        "sentinel": f"1 primary and {replicas}, watched by {plural(spec.sentinel_count, 'sentinel')}",
        "cluster": f"{plural(spec.shard_count, 'shard')}, each 1 primary and {replicas}",
    }[spec.topology]
    engine = engine or f"{spec.engine.name} {spec.engine.version}"
    return f"{nodes}; {engine}"
