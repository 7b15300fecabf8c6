# `promote` tried to catch up with a node that had taken no writes, and the way back took seven commands.
settings: {topology: replication, replicas: 2, tls: on, standby: on}
steps:
- run promote
- roll-back primary
- run promote
