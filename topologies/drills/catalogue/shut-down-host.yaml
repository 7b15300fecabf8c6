title: A Docker host is shut down and started
description: As restart-host, but the machine shuts down cleanly, as under automatic updates.
topologies: [sentinel, cluster]
fault: {do: shut-down-host, target: host}
alerts: []   # planned work raises no alert
per_topology:   # the sum of the handover and of the switchover back
  cluster: {objectives: {unavailable: {stop: 1}}}
