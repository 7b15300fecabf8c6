# The blank node got slots, and no command could undo that.
settings: {topology: cluster, replicas: 1, engine: valkey}
steps:
- wipe replica
- roll-back primary
- return in-order
- run grow-shard
