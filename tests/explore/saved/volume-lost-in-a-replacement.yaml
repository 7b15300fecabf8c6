# Docker created the lost volume without our labels, and the gates waited for a blank node that knew the cluster.
settings: {topology: cluster, replicas: 1, persistence: rdb, engine: valkey}
steps:
- run replace-nodes, then sigint at 1
- remove replica
- run replace-nodes
