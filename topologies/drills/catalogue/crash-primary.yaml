title: Crash of a primary
description: SIGKILL to everything in the container of a primary, which stays down until writes are back.
topologies: [replication, sentinel, cluster]
fault: {do: crash, target: primary}
alerts: [RedisNodeCrashed, RedisFailover]
per_topology:
  replication: {alerts: [RedisNodeCrashed]}   # nobody takes over by itself
