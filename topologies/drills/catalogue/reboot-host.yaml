title: Reboot of a Docker host
description: All nodes of a machine are told to stop at once, as at its shutdown; they start again when writes are back.
topologies: [sentinel, cluster]
fault: {do: stop, target: host}
alerts: []   # planned work raises no alert
