# No advice led to the backup.
settings: {topology: cluster, replicas: 1, persistence: rdb, lag-limit: on, eviction: volatile-lru, tls: on, engine: valkey, backups: on}
steps:
- wipe shard
- stop primary
- return in-reverse
- run empty-shard
