# Only a takeover could help, but status advised `up` first, again and again.
settings: {topology: sentinel, replicas: 2, persistence: rdb, tls: on, engine: valkey, backups: on}
steps:
- run rotate, then remove majority at 3
- roll-back shard
