title: Clients that never read
description: Clients request large values from a primary, twice as much as its memory, and never read the replies. The server must survive.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: slow-consumer, target: primary}
alerts: [RedisSlowConsumer]
hits: all
objectives: {unavailable: {slow: any}, lost: {slow: 0}}   # the check `survival` decides, not the time
hold_seconds: 2
notes:
  - The server must disconnect such clients before their replies fill its memory (maxmemory-clients, client-output-buffer-limit).
