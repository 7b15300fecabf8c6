title: Maintenance of a Docker host
description: All nodes of a machine move to others as `redis-topologies hosts drain` does it, under load, and `resume` brings its share back.
topologies: [sentinel, cluster]
fault: {do: drain-host, target: host}
alerts: []   # planned work raises no alert
hits: all
per_topology:   # sums over all handovers: a shard may hand over when its primary leaves, when it comes back, and to spread them
  cluster: {objectives: {unavailable: {stop: 1.5}, redundancy: any}}
  sentinel: {objectives: {unavailable: {stop: 5}, redundancy: any}}
notes:
  - One node moves after the other, so one copy less is there until the last has moved back.
