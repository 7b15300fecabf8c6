# The source must not evict keys while the data returns to it.
settings: {topology: cluster, replicas: 1, eviction: volatile-lru, condition: full-cache}
steps:
- wipe shard
- return in-reverse
- run migrate-and-back
