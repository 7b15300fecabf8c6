title: TLS is switched on
description: tls is set to preferred and then to required, while clients reconnect constantly and change to TLS at random moments; then the same way back.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: enable-tls, target: all}
alerts: []   # planned work raises no alert
hits: all
load: {rate: 1000, closed_loop: true, reconnect_every: 100, timeout_seconds: 2, patience_seconds: 10, requests: 35000}
per_topology:
  cluster: {objectives: {unavailable: {switchover: 2}}}   # all nodes are replaced twice: the limit of rolling-restart each time
  standalone:   # the only node restarts for its new port, twice: on the way to TLS and on the way back
    kind: stop
    load: {reconnect_every: 100, timeout_seconds: 2}
    objectives: {unavailable: {stop: 10}}
    notes: ["The only node restarts for another port, so clients are refused until it is back."]
