# The old primary waited for a successor, which a paused site cannot promote, and `up` advised only itself.
settings: {topology: sentinel, replicas: 1, persistence: rdb, tls: on, engine: valkey, standby: on}
steps:
- run force-promote, then roll-back majority at 2
- wait
- return in-reverse
