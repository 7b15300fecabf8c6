# The Pulumi program crashed for a cluster that announces its hosts and has a backup agent.
# Shortened from scenario 241 of seed 11.
settings: {spec: hosts, topology: cluster, replicas: 1, backups: archive}
steps:
- wait
