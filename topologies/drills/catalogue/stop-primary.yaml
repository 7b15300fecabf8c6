title: A primary that is told to stop
description: docker stop of a primary, which hands over to a replica before it ends.
topologies: [replication, sentinel, cluster]
fault: {do: stop, target: primary}
alerts: []   # planned work raises no alert
