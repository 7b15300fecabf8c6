title: Planned switchover
description: A replica is made primary as redis-topologies switchover does it, confirmed by ROLE on both sides.
topologies: [replication, sentinel, cluster]
fault: {do: switchover, target: primary}
alerts: []   # planned work raises no alert
