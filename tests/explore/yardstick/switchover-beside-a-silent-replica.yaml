# Release 0.5.0: writes paused for 8 s.
# Scenario 1 of seed 1 with only: command=switchover accident=hang replicas=2 target=replica topology=sentinel standby=off timing=in-outage signal=none second-accident=none
settings: {topology: sentinel, replicas: 2, lag-limit: on, eviction: volatile-lru, tls: on}
steps:
- hang replica
- wait
- run switchover
- return in-reverse
