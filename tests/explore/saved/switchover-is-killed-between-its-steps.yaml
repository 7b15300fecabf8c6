# The kill can come after the promotion and before the demotion. Keys then expire on both primaries.
# If it comes before the promotion, the primary's writes stay paused, and status must not be ok.
settings: {topology: replication, replicas: 1, expiring-keys: on}
steps:
- run switchover, then sigkill at 1
