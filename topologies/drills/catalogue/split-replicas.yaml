title: A primary cut off with one of its replicas
description: The primary, one replica and a few clients on one side, the other replica and the majority on the other.
kind: split
topologies: [sentinel]
fault: {do: isolate, target: primary, companions: 1, clients_inside: true}
alerts: [RedisFailover]
load: {mode: wait, acks: all}   # only a wait for every replica that can be promoted keeps writes
objectives: {lost: {split: 0}, unavailable: {split: any}, redundancy: 120}
hold_seconds: 6
notes:
  - Every write waited for all replicas, so none of the old primary's side is acknowledged; with plain writes or WAIT 1 they would be lost.
