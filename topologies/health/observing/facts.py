"""Everything that is known about a stack at one moment, as one value."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from topologies.health.observing.observation import Observation
from topologies.remedies import Message
from topologies.stack.inventory import Inventory

if TYPE_CHECKING:  # they need Docker's library, which a spreader lacks
    from topologies.docker.volumes.kept_files import KeptFiles
    from topologies.health.observing.blocked_nodes import BlockedNode
    from topologies.health.observing.crashes import Crash
    from topologies.health.observing.drift import Drift
    from topologies.health.observing.sync_loops import SyncLoop

PAUSED = "paused"
"""Stands for the answer of a primary that holds a write back."""


@dataclass(frozen=True)
class OtherSite:
    """The other site of a standby pair. It has no `observation` if it is managed elsewhere.

    `latest` is the site that was promoted last. It is read only when this site may be outdated, or both are standbys.
    """

    name: str
    has_primary: bool
    observation: Observation | None = None
    latest: str | None = None

    @property
    def has_taken_over(self) -> bool:
        return self.has_primary and self.latest == self.name


@dataclass(frozen=True)
class Facts:
    """The servers' answers and volumes are in `observation`. The rest is slow to gather, and a poll leaves it out.

    `refusals`: by primary, its answer to a trial write that it has not accepted. `misrouted`: by endpoint, where it leads.
    `standby_decisions`: by node, the last decision of topologies/node/standby.sh. `backups` and `undelivered` describe what
    fails in the backup agent and in the receivers of alerts, and `unwatched` why no alert can come at all. `notes` are warnings,
    also about facts that could not be read. Without `judges_roles`, any node may be primary, wherever it runs and the URL leads.
    `stopped_move` describes a move of slots that nobody continues; the parameters that it has changed are still in force.
    `search_blockers` are the cluster ids of failed primaries to which Search still sends its queries.
    `abandoned_drills` describes the drills that may have left a fault behind.
    `slots_with_keys` are those of which some primary holds a key. They are counted only while slots have lost their owner.
    """

    inventory: Inventory
    observation: Observation
    refusals: Mapping[str, str] = field(default_factory=dict)
    blocked: tuple["BlockedNode", ...] = ()
    sync_loops: tuple["SyncLoop", ...] = ()
    server_drift: tuple["Drift", ...] = ()
    container_drift: tuple["Drift", ...] = ()
    misrouted: Mapping[str, str] = field(default_factory=dict)
    search_blockers: frozenset[str] = frozenset()
    crashes: tuple["Crash", ...] = ()
    may_have_backups: bool = True
    stopped_move: str = ""
    slots_with_keys: frozenset[int] | None = None
    abandoned_drills: tuple[str, ...] = ()
    kept: tuple["KeptFiles", ...] = ()
    other_site: OtherSite | None = None
    standby_decisions: Mapping[str, str] = field(default_factory=dict)
    backups: tuple[str | Message, ...] = ()
    backup_summary: str = ""
    undelivered: tuple[str, ...] = ()
    unwatched: str = ""
    notes: tuple[str | Message, ...] = ()
    judges_roles: bool = True

    @property
    def stack(self) -> str:
        return self.inventory.stack
