"""How long a failover may take: formulas, so that "within the bound" means something. All times in seconds.

Source: `clusterCron` and `clusterHandleSlaveFailover` for Cluster, measurements for Sentinel (see docs/redis-behaviour.md).
A bound covers the window that clients see: from the first refused to the first acknowledged write of the shard.
"""

from dataclasses import dataclass
from typing import Literal

FaultKind = Literal[
    "crash",
    "hang",
    "partition",
    "split",
    "power-loss",
    "restart",
    "stop",
    "switchover",
    "replica",
    "quorum",
    "disk",
    "slow",
    "data-loss",
]
"""Kinds of fault, by their effect on a shard.

`crash`: the server dies and stays away. `hang`: it stops answering. `partition`: it is isolated. `split`: it is isolated together
with replicas, which confirm its writes. `power-loss`: its machine fails, and what was not synced is lost. `restart`: it dies and
restarts automatically. `stop`: it is stopped cleanly and hands over. `switchover`: a planned change of primary.
`replica`: a replica fails.
`quorum`: too many voters fail for a failover. `disk`, `slow`: it continues, but worse.
`data-loss`: all copies of its data are gone, and a backup brings them back.
"""

SLACK = 0.10
"""Share added to every upper bound: timers of clients and servers do not tick together."""
RANDOM_DELAY = 0.5
"""Cluster: a replica waits a fixed and a random part, up to this each, before it asks for votes."""
MOST_REJOIN_DELAY = 5.0
"""Cluster: a primary that reaches the majority again refuses writes for one more node timeout, and at most this long."""
SENTINEL_KILL_EXTRA = 2.3
SENTINEL_HANG_EXTRA = 3.3


@dataclass(frozen=True)
class Bound:
    """A window from `low` to `high` seconds; `formula` says where the upper end comes from, before slack."""

    low: float
    high: float
    formula: str

    @property
    def with_slack(self) -> float:
        return self.high * (1 + SLACK)


@dataclass(frozen=True)
class Timing:
    """What the formulas need to know of a stack. `node_timeout` is Cluster's, `down_after` is Sentinel's."""

    topology: Literal["standalone", "replication", "sentinel", "cluster"]
    engine: Literal["redis", "valkey"] = "redis"
    engine_major: int = 8
    node_timeout: float | None = None
    down_after: float | None = None


def election_delay(timing: Timing) -> float:
    """The fixed part, and the most of the random part, of a replica's wait before it asks for votes.

    Valkey 9 scales it with the node timeout: min(500 ms, node timeout / 30) [valkey PR 2449].
    """
    if timing.engine == "valkey" and timing.engine_major >= 9 and timing.node_timeout is not None:
        return min(RANDOM_DELAY, timing.node_timeout / 30)
    return RANDOM_DELAY


def failover_bound(timing: Timing, kind: FaultKind) -> Bound | None:
    """How long a failover may take, or None without automatic failover.

    Cluster with node timeout NT: detection takes up to 1.5 NT, gossip up to NT / 2 more, the election a fixed and a random delay
    and 0.1. That is also true for a crash: the network of a container ends with its last process, so nothing resets connections,
    and its peers see a silent machine.
    Sentinel with down-after D: up to D + 2.3 after a crash, else D + 3.3.
    A first election that fails is not covered: a replica of a cluster tries again after four node timeouts, and not before 4 s.
    """
    if kind not in ("crash", "power-loss", "hang", "partition", "split"):
        return None
    if timing.topology == "cluster" and timing.node_timeout is not None:
        node_timeout, delay = timing.node_timeout, election_delay(timing)
        extra = 0.3 + 2 * delay
        return Bound(node_timeout + delay, 2 * node_timeout + extra, f"2 × node timeout + {extra:.2g} s")
    if timing.topology == "sentinel" and timing.down_after is not None:
        extra = SENTINEL_KILL_EXTRA if kind == "crash" else SENTINEL_HANG_EXTRA
        return Bound(timing.down_after, timing.down_after + extra, f"down-after + {extra} s")
    return None


def cluster_recovery_bound(node_timeout: float) -> Bound:
    """How long writes may stay away after the network between all nodes of a cluster has returned.

    With node timeout NT, links return within NT / 2. The first nodes that meet agree that all others have failed. A primary keeps
    that flag for 2 NT unless its replica is elected, loses it with its next pong up to NT / 2 later, and then waits to rejoin.
    """
    high = 3 * node_timeout + min(node_timeout, MOST_REJOIN_DELAY)
    return Bound(0, high, f"4 × node timeout, and at most 3 × node timeout + {MOST_REJOIN_DELAY:g} s")


def writable_when_isolated(lag_seconds: float | None, timing: Timing) -> float | None:
    """How long an isolated primary may acknowledge writes: lag + 2 s with `min-replicas-to-write`.

    Cluster: a primary without contact to the majority stops when it notices that, which takes as long as the detection
    of a hang, 1.5 node timeouts (measured at node timeout 2 s: 2.8 s). Else nothing stops it (None).
    """
    limits = []
    if lag_seconds is not None:
        limits.append(lag_seconds + 2)
    if timing.topology == "cluster" and timing.node_timeout is not None:
        limits.append(1.5 * timing.node_timeout + 0.5)
    return min(limits) if limits else None
