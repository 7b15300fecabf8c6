# The replica copied the blank node, and status was ok.
settings: {topology: cluster, replicas: 1, eviction: volatile-lru, expiring-keys: on}
steps:
- wipe primary
- run rotate
- return in-reverse
- run rotate
