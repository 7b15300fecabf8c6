"""What the settings of a spec can promise when something fails. Pure."""

from dataclasses import dataclass
from typing import Literal

from topologies.spec.failover_time import Bound, FaultKind, Timing, failover_bound, writable_when_isolated
from topologies.spec.objectives import Budget, Writes

REPLICATION_IN_FLIGHT = 1.0
"""Seconds of writes that may not have left a primary when it dies, because replication is asynchronous."""
EVERYSEC = 2.0
"""Seconds of writes that `appendfsync everysec` may lose.

It syncs once per second, and a slow disk can delay that by one more. While a sync runs, the server keeps new writes in its own
memory for up to 2 s instead of handing them to the kernel (`flushAppendOnlyFile`), and acknowledges them all the same. So even
SIGKILL can lose them. With `always` and `no` nothing waits there.
"""


@dataclass(frozen=True)
class FailurePolicy:
    """The settings that decide what a failure costs.

    `lag` is the lag limit in seconds, or None where `min-replicas-to-write` is off; `least` is that number of replicas. `rdb`:
    snapshots are taken, also on a clean stop. `backup_age` and `backup_return` are the seconds that `backup.objectives` allows:
    for the newest backup, and until a restore accepts writes.
    """

    timing: Timing
    replicas: int
    aof: bool
    fsync: Literal["always", "everysec", "no"]
    lag: float | None
    least: int = 1
    rdb: bool = False
    full_coverage: bool = False
    writes: Writes = "plain"
    backup_age: float | None = None
    backup_return: float | None = None
    failover_on_crash: bool = False
    sentinels: int = 0

    @property
    def fails_over(self) -> bool:
        """Whether a replica replaces a failed primary automatically."""
        return self.timing.topology in ("sentinel", "cluster") and self.replicas > 0

    @property
    def fails_over_at_once(self) -> bool:
        """Whether a crashed server is replaced without a timeout. It is not if a restart would lose nothing."""
        return self.failover_on_crash and self.fails_over and self.lost_when_killed != 0

    def writes_without(self, away: int) -> bool:
        """Whether a shard acknowledges writes while so many of its nodes are away and one of the others is primary."""
        if self.writes == "wait-all":
            return away == 0
        return self.replicas - away >= (self.least if self.lag is not None else 0)

    def takes_over(self, kind: FaultKind) -> bool:
        """Whether another node accepts writes after that fault, while the failed nodes are still away.

        In a split the primary has at least one replica on its side.
        """
        return self.fails_over and self.writes_without(2 if kind == "split" else 1)

    def failover(self, kind: FaultKind) -> Bound | None:
        """The formula for that fault, or None where writes do not resume automatically."""
        if kind == "restart" and self.fails_over_at_once:
            kind = "crash"  # at worst the container returns too late, and the ordinary failover happens
        return failover_bound(self.timing, kind) if self.takes_over(kind) else None

    @property
    def isolated_seconds(self) -> float | None:
        """For how long a primary may acknowledge writes after it was isolated together with its clients; None: without end."""
        return writable_when_isolated(self.lag, self.timing)

    @property
    def isolated_with_replica_seconds(self) -> float | None:
        """The same with a replica on its side: the replica confirms writes, so a lag limit does not help."""
        return writable_when_isolated(None, self.timing)

    @property
    def in_flight(self) -> float:
        """Seconds of writes that a failover can lose because they had not left the primary."""
        return REPLICATION_IN_FLIGHT if self.fails_over and self.writes == "plain" else 0.0

    @property
    def lost_when_killed(self) -> Budget:
        """Seconds of writes that are lost when a killed server restarts from its own files."""
        if not self.aof:
            return "any"
        return EVERYSEC if self.fsync == "everysec" else 0.0

    @property
    def lost_without_power(self) -> Budget:
        """Seconds of writes that are lost when a server restarts from its own files after a power loss."""
        if not self.aof or self.fsync == "no":
            return "any"
        return EVERYSEC if self.fsync == "everysec" else 0.0
