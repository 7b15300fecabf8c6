topology: sentinel
replicas: 2
endpoint: {}
memory:
  maxmemory: 64mb
