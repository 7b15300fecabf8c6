# After the cut, the primary still held the connections that the endpoint had closed. `status` blamed the application.
settings: {spec: init-sentinel, topology: sentinel, replicas: 2, lag-limit: on, endpoint: on, engine: valkey, condition: crowded}
steps:
- cut majority
- wait
- slow-command replica
- wait long
