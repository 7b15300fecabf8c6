title: A slow link
description: What a primary sends is limited to 256 kbit/s.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: slow-link, target: primary, kilobits: 256}
alerts: []   # the fault is over before an alert is due
hold_seconds: 3
