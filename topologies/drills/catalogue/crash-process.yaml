title: Crash of a primary's process
description: SIGKILL to the server of a primary. A replica takes over at once, and the node returns as a replica.
topologies: [sentinel, cluster]
fault: {do: crash-process, target: primary}
alerts: [RedisNodeCrashed]
objectives: {unavailable: {restart: 1}, lost: {restart: 1}}
