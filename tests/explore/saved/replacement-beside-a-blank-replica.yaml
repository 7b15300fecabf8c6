# The gates must not wait for a blank node that only the end of the update would give a role.
settings: {topology: cluster, replicas: 1}
steps:
- remove replica
- run replace-nodes
