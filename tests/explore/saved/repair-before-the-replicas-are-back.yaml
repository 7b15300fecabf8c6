# The blank nodes became replicas only at the end of `repair`, so its steps before that were refused with NOREPLICAS.
# From scenario 294 of seed 11.
settings: {topology: cluster, replicas: 1, persistence: rdb, lag-limit: on}
steps:
- run grow-shard, then blackout primary at 2
- wait
- wipe majority
- wait
