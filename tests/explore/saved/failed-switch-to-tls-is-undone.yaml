# The servers went on using TLS among themselves, although the spec had none, and `status` was ok.
# Shortened from scenario 2 of seed 80.
settings: {topology: cluster, replicas: 1, undo: on}
steps:
- cut shard
- wait
- run turn-on-tls
- return in-order
