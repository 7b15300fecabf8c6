title: Crash of a replica
description: SIGKILL to everything in the container of a replica; its primary goes on.
kind: replica
topologies: [replication, sentinel, cluster]
fault: {do: crash, target: replica}
alerts: [RedisNodeCrashed, RedisNodeDown]
hold_seconds: 2
