title: Loss of a site
description: Every node is killed, and the standby is promoted by force; then the site returns as its standby, and is promoted again.
topologies: [standalone, replication, sentinel]
fault: {do: lose-site, target: all}
alerts: []   # the fault is over before an alert is due
hits: all
objectives: {lost: {quorum: 1}}   # only what had not reached the standby
notes:
  - The clients stay at this site, so their outage lasts until it is promoted again. The evidence says when the standby took writes.
  - Each node keeps its data from before the loss aside. The drill deletes it unless it holds writes of yours that the stack lacks.
