# The moved keys were lost, with exit code 0.
settings: {topology: cluster, replicas: 1, lag-limit: on, expiring-keys: on, backups: on}
steps:
- remove replica
- wait
- run empty-shard
- return in-order
