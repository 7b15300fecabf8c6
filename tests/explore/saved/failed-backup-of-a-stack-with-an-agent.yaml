# After a failed backup, `status` advised only `backup check`, which does not end the problem.
# Shortened from scenario 288 of seed 11.
settings: {topology: cluster, replicas: 1, backups: archive}
steps:
- run backup, then stop shard at 1
- return in-order
