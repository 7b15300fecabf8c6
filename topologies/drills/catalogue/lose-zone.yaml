title: Loss of a zone
description: As lose-host, with all machines of a zone at once.
topologies: [replication, sentinel, cluster]
fault: {do: lose-host, target: zone}
alerts: [RedisHostDown, RedisNodeCrashed]
per_topology:   # nobody takes over by itself
  replication: {then: takeover, hold_seconds: 2, objectives: {lost: {crash: 1}}}
