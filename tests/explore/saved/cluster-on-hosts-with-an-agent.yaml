# The Pulumi program crashed for a cluster that announces its hosts and has a backup agent.
# Scenario 241 of seed 11.
settings: {spec: hosts, topology: cluster, replicas: 1, lag-limit: on, tls: on, backups: archive, undo: on}
steps:
- power-cut primary
- wait
- run forget-host
