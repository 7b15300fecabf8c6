title: A lossy link
description: A fifth of all packets of a primary is lost, in both directions.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: packet-loss, target: primary, share: 0.2}
alerts: []   # the fault is over before an alert is due
hold_seconds: 3
