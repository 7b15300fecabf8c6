# If the kill comes after the promotion and before the demotion, two primaries remain. Once a key has expired, no advised command ends that.
settings: {topology: replication, replicas: 1, expiring-keys: on}
steps:
- run switchover, then sigkill at 1
