title: A primary cut off with some of its clients
description: A primary and a few clients on one side of the network, everybody else on the other.
topologies: [replication, sentinel, cluster]
fault: {do: isolate, target: primary, clients_inside: true}
alerts: [RedisFailover]
hold_seconds: 2   # at least; the fault outlasts the time for which the primary may acknowledge writes
per_topology:
  replication: {alerts: []}   # nobody takes over by itself
  sentinel: {hold_seconds: 6}
