# The replacement waited for the lost shard, and so did the `up --accept-loss` that status advised.
settings: {topology: cluster}
steps:
- wipe primary
- run replace-nodes
