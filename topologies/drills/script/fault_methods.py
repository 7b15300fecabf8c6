"""The methods that a deployed stack and a sandbox share. It imports little, because many programs inject no fault."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

from topologies.drills.defaults import CLIENTS, RATE
lazy from topologies.drills.limits import Limits
lazy from topologies.drills.script.active_faults import ActiveFaults
lazy from topologies.drills.script.request import ScriptRequest, script_request
lazy from topologies.drills.script.result import ScriptedDrill

WAIT_SECONDS = 60.0
FAULT_NAMES = ("crash", "crash-process", "hang", "isolate", "slow-link", "rolling-restart", "switchover", "reshard")
"""The faults that have a method of their name. `run --fault` offers the same ones."""


class FaultMethods(ABC):
    """A deployed stack and a sandbox both have these methods. On a deployed stack, faults work only inside `under_load`.

    A fault returns when its effect is proven, with a sentence that says so, and lasts until it is healed. Its `target` is the
    name of a node or words such as `primary`, `replica`, `primary of shard 2` or `majority of sentinels`. In a cluster, `key`
    chooses the shard that holds this key; the default is the first shard.
    """

    name: str

    @property
    @abstractmethod
    def _faults(self) -> ActiveFaults: ...

    @abstractmethod
    def _run_script(self, request: ScriptRequest) -> AbstractContextManager[ScriptedDrill]: ...

    def under_load(
        self,
        name: str = "script",
        *,
        max_downtime_seconds: float | None = None,
        max_loss_seconds: float | None = None,
        report: str | Path | None = None,
        rate: float = RATE,
        clients: int = CLIENTS,
        progress: Callable[[str], None] | None = None,
    ) -> AbstractContextManager[ScriptedDrill]:
        """Make a `with` block a drill: clients write while it runs, and its end heals all faults and writes a report.

        Both limits hold for each shard, and one that is None is measured but not judged. The loss counts in seconds of
        acknowledged writes. An exception, Ctrl-C and SIGTERM leave the block only after the heal.
        """
        limits = Limits(max_downtime_seconds, max_loss_seconds)
        request = script_request(
            name, target=self.name, limits=limits, report=report, rate=rate, clients=clients, progress=progress
        )
        return self._run_script(request)

    def primary(self, key: str | bytes | None = None) -> str:
        """The name of the node that is primary now."""
        return self._faults.choose("primary", key)[0].name

    def crash(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Kill a node with SIGKILL, and keep it down."""
        return self._faults.crash(self._faults.choose(target, key))

    def crash_process(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Kill only the server, as the OOM killer does. The node restarts by itself, and a failover needs no timeout."""
        return self._faults.crash_process(self._faults.choose(target, key))

    def hang(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Freeze a server: its connections stay open, and nothing is answered."""
        return self._faults.hang(self._faults.choose(target, key))

    def isolate(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Drop all packets between a node and everybody else, clients included."""
        return self._faults.isolate(self._faults.choose(target, key))

    def slow_link(self, target: str = "primary", *, key: str | bytes | None = None, kilobits: int = 256) -> str:
        """Limit a node's outgoing traffic to `kilobits` per second."""
        return self._faults.slow_link(self._faults.choose(target, key), kilobits)

    def rolling_restart(self, target: str = "all", *, key: str | bytes | None = None) -> str:
        """Stop nodes cleanly and start them, one after the other. A primary hands over first. Returns when all is healthy."""
        return self._faults.rolling_restart(target, key)

    def switchover(self, *, key: str | bytes | None = None) -> str:
        """Make a replica the primary. If a fault has taken the primary away, this is a takeover."""
        return self._faults.switchover(key)

    def reshard(self, *, key: str | bytes | None = None) -> str:
        """Move all slots of one shard to the others. Healing moves them back."""
        return self._faults.reshard(self._faults.choose("primary", key))

    def wait_for_failover(self, seconds: float = WAIT_SECONDS) -> None:
        """Wait until replicas have replaced the primaries that faults took away. The faults stay."""
        self._faults.wait_for_failover(seconds)

    def heal(self) -> None:
        """Undo all faults at once, whether a failover has happened or not."""
        self._faults.heal()

    def wait_until_healthy(self, seconds: float = WAIT_SECONDS) -> None:
        """Wait for a pending failover, undo all faults, and wait until all nodes agree and are in sync."""
        if self._faults.is_failover_due():
            self.wait_for_failover(seconds)
        self.heal()
        self._faults.wait_until_healthy(seconds)
