title: A primary that hangs, taken over by hand
description: SIGSTOP to a primary where nobody takes over by itself; a replica is promoted by hand, then the node is killed and started.
topologies: [replication]
fault: {do: hang, target: primary}
alerts: [RedisNodeCrashed]
then: takeover
objectives: {lost: {hang: 1}}
hold_seconds: 2
notes:
  - A process that hangs cannot be told that it is no longer primary, so it is killed and started, not resumed.
