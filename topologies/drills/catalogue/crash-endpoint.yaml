title: Crash of the endpoint
description: SIGKILL to HAProxy, with the restart policy in force. The nodes go on.
topologies: [replication, sentinel]
fault: {do: kill-endpoint}
alerts: []   # the fault is over before an alert is due
objectives: {unavailable: {restart: 5}, lost: {restart: 0}}
