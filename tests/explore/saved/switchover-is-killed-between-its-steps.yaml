# The kill can come after the promotion and before the demotion. Keys then expire on both primaries.
settings: {topology: replication, replicas: 1, expiring-keys: on}
steps:
- run switchover, then sigkill at 1
