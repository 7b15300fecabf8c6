# No advice led on: the host had left the swarm, and every command said that the swarm had no leader.
# Shortened from scenario 129 of seed 11.
settings: {spec: hosts, topology: cluster, replicas: 1, tls: on}
steps:
- power-cut replica
- wait
- run forget-host, then sigkill at 1
- return in-reverse
