# The rolled-back primary announced that it follows its own replica, and the servers of all other shards hung.
settings: {topology: cluster, replicas: 1}
steps:
- run switchover
- roll-back shard
