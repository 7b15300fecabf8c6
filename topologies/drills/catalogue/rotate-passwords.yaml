title: New passwords for all users
description: All passwords are replaced as redis-topologies rotate does it, while clients reconnect constantly and change to the new one at random moments. When the old one is revoked, a client repeats the request whose connection was closed.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: rotate-passwords, target: all}
alerts: []   # planned work raises no alert
hits: all
load: {rate: 1000, closed_loop: true, reconnect_every: 100, timeout_seconds: 2, requests: 35000}
