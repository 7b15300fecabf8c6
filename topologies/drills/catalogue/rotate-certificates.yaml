title: New certificates for all nodes
description: All certificates are replaced as redis-topologies rotate does it, while clients reconnect constantly.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: rotate-certificates, target: all}
alerts: []   # planned work raises no alert
hits: all
load: {rate: 1000, closed_loop: true, reconnect_every: 100, timeout_seconds: 2, requests: 35000}
