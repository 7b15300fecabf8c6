# Sentinels that had been frozen waited 30 s, and then passed over every replica, because its link had been down for too long.
settings: {topology: sentinel, replicas: 2}
steps:
- hang majority
- wait
- return in-order
