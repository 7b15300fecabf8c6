# The only command that status advised was a restore, which cannot work in a stack without backups.
# Shortened from scenario 205 of seed 11.
settings: {topology: replication, replicas: 1}
steps:
- run replay, then sigkill at 5
