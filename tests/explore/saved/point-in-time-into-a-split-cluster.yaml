# The restore emptied a cluster that was down, and retried its copy forever.
# Shortened from scenario 61 of seed 11.
settings: {topology: cluster, replicas: 1, backups: archive}
steps:
- cut shard
- wait
- run restore-second
