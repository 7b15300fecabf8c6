# Status was ok right after the old primary had copied its successor, before that node had kept its files.
settings: {spec: init-sentinel, topology: sentinel, replicas: 2, lag-limit: on, endpoint: on}
steps:
- cut primary
- wait long
- return in-order
