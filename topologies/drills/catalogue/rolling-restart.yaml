title: All nodes, one after the other
description: Every node is restarted as `up` does it, replicas first and each primary after a switchover, while all others are in sync.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: rolling-restart, target: all}
alerts: []   # planned work raises no alert
hits: all
per_topology:
  cluster: {objectives: {unavailable: {stop: 1}}}   # the sum over all handovers of a shard, not one gap
