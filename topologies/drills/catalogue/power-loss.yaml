title: Power loss
description: The power of a primary's machine is cut, so that whatever was not synced is lost; it comes back later.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: power-loss, target: primary}
alerts: []   # it runs on a temporary copy of the stack, which is not monitored
notes:
  - This tests the policy of appendfsync, which `kill -9` cannot, because the kernel's memory survives that. Blocks that the kernel had
    written back by itself survive the cut, as on a real disk.
  - A disk that confirms a sync before it is done is not simulated.
