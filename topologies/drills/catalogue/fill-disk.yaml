title: A full disk
description: Every free block of a primary's disk is taken, and given back later.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: fill-disk, target: primary}
alerts: []   # it runs on a temporary copy of the stack, which is not monitored
hold_seconds: 8
notes:
  - A server that cannot write its log refuses writes (MISCONF), and with `appendfsync always` ends itself. It does not stop being primary.
  - Sentinels take that for a failure and promote a replica, but leave the old primary alone while it answers so; a client that does not ask
    them again on MISCONF stays with it until there is room. In a cluster nobody takes over.
  - A server that wrote half a record can leave a hole of zeros in its log, on which its next start ends with "Bad file format". The node
    rewrites such a log when there is room again.
