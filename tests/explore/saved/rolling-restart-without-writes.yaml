# The replica was primary only for a moment. It lost track of its history, and reported kept files although nothing was lost.
settings: {topology: replication, replicas: 1, persistence: rdb, traffic: off}
steps:
- run restart-nodes
