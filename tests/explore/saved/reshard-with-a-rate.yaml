# The rate had no effect.
settings: {topology: cluster, replicas: 1, expiring-keys: on}
steps:
- run reshard-slowly
- fill-memory primary
- wait
- return in-reverse
- run reshard-slowly
