# Older files replaced the replica's newer keys, and status was ok.
settings: {topology: replication, replicas: 1, eviction: volatile-lru}
steps:
- roll-back primary
- run add-sentinels
