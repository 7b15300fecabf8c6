# yaml-language-server: $schema=spec.schema.json
# One primary, two replicas, and three sentinels that put a replica in the place of a primary that is down.
# Every field is explained in docs/guide/spec.md; `redis-topologies plan configs/sentinel.yaml` shows what this makes.
topology: sentinel
replicas: 2

engine:
  name: redis
  # version: "8.8"            # without it: the newest that this machine can get, and an existing stack keeps its own

sentinel:
  count: 3
  quorum: 2                   # sentinels that must agree that the primary is down
  down_after_seconds: 5       # a failover takes about 1.2 s longer
  service: main               # clients ask the sentinels for this name

memory:
  maxmemory: 256mb            # of each node
  eviction: noeviction

persistence:
  policy: aof
  aof:
    fsync: everysec

replication:
  backlog: 64mb
  min_replicas_to_write: 1    # a primary that is cut off stops acknowledging writes …
  max_lag_seconds: 5          # … after about this time, as the others are taking over

# Objectives that drills check. The defaults are what topology and policies can promise; `redis-topologies plan` shows them.
# objectives:
#   unavailable:
#     crash: 7.5              # seconds; less than the formula for down_after_seconds is refused
#     switchover: 1
#   lost:
#     partition: 7            # max_lag_seconds + 2; none only with writes: wait-all, for applications that WAIT for every replica
