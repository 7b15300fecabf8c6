title: Crash of a primary, taken over by hand
description: SIGKILL to a primary where nobody takes over by itself; a replica is promoted by hand, then the node comes back as its replica.
topologies: [replication]
fault: {do: crash, target: primary}
alerts: [RedisNodeCrashed]
then: takeover
objectives: {lost: {crash: 1}}   # only what had not reached the replica that took over
hold_seconds: 2
