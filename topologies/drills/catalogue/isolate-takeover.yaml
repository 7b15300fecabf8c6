title: A primary cut off with some of its clients, taken over by hand
description: A primary and a few clients on one side of the network; a replica is promoted by hand and the old primary is told so.
topologies: [replication]
fault: {do: isolate, target: primary, clients_inside: true}
alerts: []   # the fault is over before an alert is due
then: takeover
objectives: {lost: {partition: any}, two_primaries: any}   # the old primary goes on for its clients until somebody decides
hold_seconds: 2
notes:
  - Until the takeover the old primary went on acknowledging writes of the clients on its side; a lag limit bounds how many are lost.
