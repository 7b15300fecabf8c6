# yaml-language-server: $schema=spec.schema.json
# Three shards that share the keys, each a primary and a replica that takes its place when it is down.
# Every field is explained in docs/guide/spec.md; `redis-topologies plan configs/cluster.yaml` shows what this makes.
topology: cluster
shards: 3
replicas: 1                   # of each shard

engine:
  name: redis
  # version: "8.8"            # without it: the newest that this machine can get, and an existing stack keeps its own

cluster:
  node_timeout_seconds: 5     # decides how long a failover takes: docs/guarantees.md
  full_coverage: false        # the other shards keep working while one is down

memory:
  maxmemory: 256mb            # of each node
  eviction: noeviction

persistence:
  policy: aof
  aof:
    fsync: everysec

replication:
  backlog: 64mb

# Objectives that drills check. The defaults are what topology and policies can promise; `redis-topologies plan` shows them.
# objectives:
#   unavailable:
#     crash: 12               # seconds; less than the formula for node_timeout_seconds is refused
#     switchover: 0.1
#   lost:
#     crash: 0.2              # acknowledged writes of 0.2 s; none only if the application waits for every replica
