title: A link that flaps
description: The link of a primary goes down four times for a second, with a second and a half in between.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: flapping, target: primary, times: 4}
alerts: []   # a failover, and its alert, may or may not come
objectives: {unavailable: {partition: any}}   # down for 4 s by itself; whether somebody takes over is a matter of the time-outs
