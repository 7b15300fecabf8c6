title: A Docker host without network
description: All nodes of a machine are cut off from those on others and from the clients, but not from each other.
topologies: [sentinel, cluster]
fault: {do: isolate, target: host}
alerts: [RedisFailover]
hold_seconds: 2
per_topology:
  sentinel: {hold_seconds: 6}   # so long that the lag limit must have stopped the old primary
