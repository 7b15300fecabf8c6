# The restore needed the node that was to leave, and `up` could not remove that node before the restore had ended.
settings: {topology: cluster, backups: on}
steps:
- remove everything
- run remove-shard
