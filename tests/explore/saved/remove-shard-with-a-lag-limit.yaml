# The node that had left refused to be emptied, so every `up` failed.
settings: {topology: cluster, replicas: 1, lag-limit: on}
steps:
- run remove-shard
