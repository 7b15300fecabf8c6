title: A Docker host restarts by itself
description: A machine loses power and boots again. No command follows, and the stack must then be ready for the loss of any other host.
topologies: [sentinel, cluster]
fault: {do: restart-host, target: host}
alerts: [RedisFailover, RedisNodeCrashed]
