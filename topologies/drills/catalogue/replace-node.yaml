title: A replica lost with its data
description: Container and data volume of a replica are removed; `pulumi up --refresh` makes it anew and it copies everything.
kind: replica
topologies: [replication, sentinel, cluster]
fault: {do: remove, target: replica}
alerts: []   # the fault is over before an alert is due
