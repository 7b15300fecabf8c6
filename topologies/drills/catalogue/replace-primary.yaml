title: A primary lost with its data
description: Container and data volume of a primary are removed; a replica takes over, then `pulumi up --refresh` makes the node anew.
kind: power-loss   # its address is gone with it: nobody resets connections, new ones are not answered
topologies: [sentinel, cluster]
fault: {do: remove, target: primary}
alerts: [RedisFailover]
objectives: {lost: {power-loss: 1}}   # only what had not reached the replica that took over
