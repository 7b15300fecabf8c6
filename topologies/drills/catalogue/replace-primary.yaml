title: A primary lost with its data
description: Container and data volume of a primary are removed; a replica takes over, then `pulumi up --refresh` makes the node anew.
topologies: [sentinel, cluster]
fault: {do: remove, target: primary}
alerts: [RedisFailover]
objectives: {lost: {power-loss: 1}}   # only what had not reached the replica that took over
