# status was ok, but two primaries could not elect a successor.
settings: {topology: cluster, replicas: 1, eviction: volatile-lru, engine: valkey, backups: on}
steps:
- crash primary
- run empty-shard
- return in-order
