title: Loss of most voters
description: SIGKILL to a majority of those who elect a new primary (primaries of a cluster, else sentinels); nobody can be elected.
kind: quorum
topologies: [sentinel, cluster]
fault: {do: crash, target: majority of voters}
alerts: [RedisNodeCrashed]
hold_seconds: 3
hits: all
per_topology:
  sentinel:
    alerts: [RedisSentinelsWithoutQuorum]
    objectives: {unavailable: {quorum: 0.3}, lost: {quorum: 0}}   # the primary goes on as if nothing had happened
    notes:
      - While most sentinels are down nothing fails over; a primary that failed now would stay away until they are back.
