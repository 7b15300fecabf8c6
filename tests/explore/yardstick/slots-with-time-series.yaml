# Release 0.5.0: moved series lost their compaction rules.
# Scenario 5 of seed 1 with only: spec=modules topology=cluster
settings: {spec: modules, topology: cluster, replicas: 2, backups: on, undo: on}
steps:
- run empty-shard, then lag replica at 1
- wait
- return in-order
