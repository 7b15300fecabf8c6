settings: {topology: cluster, replicas: 1, eviction: volatile-lru, expiring-keys: on}
steps:
- wipe primary
- run rotate
- return in-reverse
- run rotate
