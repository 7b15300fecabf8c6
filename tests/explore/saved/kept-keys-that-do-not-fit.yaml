# `kept merge` had no room for the keys, and named no command that makes room or gives them up.
settings: {topology: replication, replicas: 1, eviction: allkeys-lru, tls: on, standby: on}
steps:
- crash standby
- fill-memory primary
- run replace-nodes, then sigkill at 3
