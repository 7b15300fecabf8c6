# up crashed, because a node's file vanished while Docker read it.
# Scenario 332 of seed 11.
settings: {spec: init-sentinel, topology: sentinel, replicas: 2, lag-limit: on, endpoint: on, backups: on}
steps:
- run set-parameter, then blackout replica at 2
- wait
- wipe majority
- wait
