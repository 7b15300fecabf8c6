# Sentinels change the restart policy of these nodes. Their gates waited for sentinels that only the end of the update sets up.
settings: {topology: replication, replicas: 1, persistence: rdb}
steps:
- run add-sentinels
