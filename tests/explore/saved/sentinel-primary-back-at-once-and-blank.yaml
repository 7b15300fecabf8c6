# The blank node answered as a replica, so the sentinels waited 20 s longer than for a silent primary.
# Shortened from scenario 252 of seed 11.
settings: {spec: init-sentinel, topology: sentinel, replicas: 2, lag-limit: on, endpoint: on}
steps:
- wipe primary
- wait
- wait
