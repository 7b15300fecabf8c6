title: A primary that nobody hears
description: What a primary sends is dropped; what others send to it arrives, so that it executes writes that nobody sees confirmed.
topologies: [sentinel, cluster]
fault: {do: isolate, target: primary, direction: out}
alerts: []   # a failover, and its alert, may or may not come
