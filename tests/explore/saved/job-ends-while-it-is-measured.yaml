# restore printed a traceback, because its job ended while Docker measured its CPU use.
# Scenario 396 of seed 11.
settings: {spec: production, topology: sentinel, replicas: 2, lag-limit: on, tls: on, endpoint: on, backups: on}
steps:
- power-cut replica
- wait
- run restore
- return in-order
- run restore
