title: A primary that hears nothing
description: What others send to a primary is dropped; what it sends arrives.
topologies: [sentinel, cluster]
fault: {do: isolate, target: primary, direction: in}
alerts: []   # a failover, and its alert, may or may not come
