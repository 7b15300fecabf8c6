# Release 0.5.0: `up` advised the older copy, because it had more keys.
# Scenario 1 of seed 1 with only: spec=init-replication accident=stop target=replica second-accident=blackout second-target=primary expiring-keys=off return=none
settings: {spec: init-replication, topology: replication, replicas: 2, engine: valkey, backups: archive, undo: on}
steps:
- stop replica
- wait
- blackout primary
- wait
- run switchover, then sigkill at 3
