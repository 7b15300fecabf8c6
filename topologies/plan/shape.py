"""A spec in half a sentence."""

from topologies.spec.fields.stack import Spec


def shape(spec: Spec) -> str:
    """For example `3 shards, each 1 primary and 1 replica; redis 8.0`."""
    replicas = "1 replica" if spec.replica_count == 1 else f"{spec.replica_count} replicas"
    nodes = {
        "standalone": "one node",
        "replication": f"1 primary and {replicas}",
        "sentinel": f"1 primary and {replicas}, watched by {spec.sentinel_count} sentinels",
        "cluster": f"{spec.shard_count} shards, each 1 primary and {replicas}",
    }[spec.topology]
    return f"{nodes}; {spec.engine.name} {spec.engine.version}"
