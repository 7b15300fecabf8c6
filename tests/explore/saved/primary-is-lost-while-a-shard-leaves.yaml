# The check of the unfinished change refused every update, also the one that would have created the lost node.
settings: {topology: cluster, backups: on}
steps:
- run remove-shard, then remove primary at 5
