# Release 0.5.0: the woken primary took writes for 10 s, and lost them.
# Scenario 1 of seed 1 with only: topology=sentinel accident=slow-command target=primary endpoint=off lag-limit=off standby=off
settings: {topology: sentinel, replicas: 1, eviction: allkeys-lru, undo: on}
steps:
- run set-parameter
- slow-command primary
- wait
