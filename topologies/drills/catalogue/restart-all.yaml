title: All nodes at once
description: SIGKILL to every server at the same moment, with the restart policies in force.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: crash-restart, target: all}
alerts: [RedisNodeCrashed]
hold_seconds: 1
