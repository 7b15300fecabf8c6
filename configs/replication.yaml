# yaml-language-server: $schema=spec.schema.json
# One primary and two replicas for reading, without automatic failover: you decide when to switch over.
# Every field is explained in docs/guide/spec.md; `redis-topologies plan configs/replication.yaml` shows what this makes.
topology: replication
replicas: 2

engine:
  name: redis
  # version: "8.8"            # without it: the newest that this machine can get, and an existing stack keeps its own

memory:
  maxmemory: 256mb     # of each node
  eviction: noeviction

persistence:
  policy: aof          # on every node: a primary that came back empty would empty its replicas
  aof:
    fsync: everysec

replication:
  backlog: 64mb        # an outage of a replica of about a minute at 1 MB/s of writes ends without a full copy

# Objectives that drills check. The defaults are what topology and policies can promise; `redis-topologies plan` shows them.
# objectives:
#   unavailable:
#     switchover: 1      # seconds; a limit for a crash is refused, because there is no automatic failover
#   redundancy: 30       # seconds until all replicas are in sync again
