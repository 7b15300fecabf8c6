title: A Docker host with a slow network
description: What each node of a machine sends is limited to 256 kbit/s.
topologies: [sentinel, cluster]
fault: {do: slow-link, target: host, kilobits: 256}
alerts: []   # the fault is over before an alert is due
hold_seconds: 3
