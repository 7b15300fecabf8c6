title: Loss of a minority of the sentinels
description: SIGKILL to a minority of the sentinels; the primary goes on.
kind: quorum
topologies: [sentinel]
fault: {do: crash, target: minority of sentinels}
alerts: [RedisNodeDown]
hold_seconds: 2
hits: all
objectives: {unavailable: {quorum: 0.3}, lost: {quorum: 0}}   # those that are left can still decide, and the primary goes on
