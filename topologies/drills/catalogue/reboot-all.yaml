title: Reboot of all machines
description: All nodes stop at once, as when every machine shuts down, and start again together.
kind: quorum
topologies: [sentinel, cluster]
fault: {do: stop, target: all}
alerts: []   # planned work raises no alert
hits: all
objectives: {lost: {quorum: 0}}   # each primary writes its data before it ends
