title: Loss of a Docker host
description: The power of a machine is cut, with all nodes on it; without --power-off, everything in their containers is killed at once.
topologies: [replication, sentinel, cluster]
fault: {do: lose-host, target: host}
alerts: [RedisHostDown, RedisNodeCrashed]
per_topology:   # nobody takes over by itself
  replication: {then: takeover, hold_seconds: 2, objectives: {lost: {crash: 1}}}
