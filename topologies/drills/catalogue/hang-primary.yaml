title: A primary that hangs
description: SIGSTOP to the server of a primary; its connections stay open and nothing is answered.
topologies: [replication, sentinel, cluster]
fault: {do: hang, target: primary}
alerts: [RedisFailover]
per_topology:
  replication: {alerts: []}   # nobody takes over by itself
