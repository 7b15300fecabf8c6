# Release 0.5.0: the old nodes took part again, and caused a failover.
# Scenario 1 of seed 1 with only: command=forget-host topology=sentinel accident=unplug target=primary endpoint=off lag-limit=off signal=none backups=off expiring-keys=off
settings: {spec: hosts, topology: sentinel, replicas: 1, eviction: volatile-lru, tls: on}
steps:
- unplug primary
- wait long
- run forget-host
