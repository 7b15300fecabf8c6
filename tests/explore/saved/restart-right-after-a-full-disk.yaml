# The append-only file had a hole, so the node could not start, although `status` was ok.
settings: {topology: replication, replicas: 2, persistence: both, expiring-keys: on, engine: valkey}
steps:
- run switchover, then fill-disk primary at 2
- return in-reverse
