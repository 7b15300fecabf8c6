# yaml-language-server: $schema=spec.schema.json
# One server. A restart loses no acknowledged write, but nothing replaces the server while it is away.
# Every field is explained in docs/guide/spec.md; `redis-topologies plan configs/standalone.yaml` shows what this makes.
topology: standalone

engine:
  name: redis          # or valkey
  # version: "8.8"     # without it: the newest that this machine can get, and an existing stack keeps its own

memory:
  maxmemory: 256mb     # data limit; the container gets room for snapshots on top
  eviction: noeviction

persistence:
  policy: aof          # none, rdb, aof or both
  aof:
    fsync: everysec    # a crash of the machine costs up to 2 s of writes; `always` costs none, and speed

# Objectives that drills check. The defaults are what topology and policies can promise; `redis-topologies plan` shows them.
# objectives:
#   unavailable:
#     restart: 3         # seconds until a server that died is back
#   lost:
#     power-loss: 2      # seconds of writes; less is refused without fsync: always
