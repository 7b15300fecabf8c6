title: Everything deleted by mistake
description: FLUSHALL on every primary; the stack is brought back to the second before it from its archive.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: flush, target: primaries}
alerts: []   # the restore follows at once, and raises no alert
hits: all
objectives: {unavailable: {data-loss: any}, lost: {data-loss: any}}
steady_seconds: 3
notes:
  - What is written after that second is given up, also what was written after the mistake. That nothing acknowledged before it is gone has a
    check of its own (before-cut).
