title: Slots moved away and back
description: Every slot of one shard is given to the others as redis-topologies reshard does it, under load, and comes back.
topologies: [cluster]
fault: {do: reshard, target: primary}
alerts: []   # planned work raises no alert
hits: all
