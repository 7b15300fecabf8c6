# The next `up` must finish the replacement of a Pulumi that was killed, and keep every key.
settings: {topology: replication, replicas: 1}
steps:
- run replace-nodes, then sigkill at 2
