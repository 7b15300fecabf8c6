title: Crash of a primary that comes back at once
description: SIGKILL to the server of a primary, with the restart policy in force.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: crash-restart, target: primary}
alerts: [RedisNodeCrashed]
hold_seconds: 2
