"""What every fault is made of."""

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import ClassVar, NoReturn

from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.plan import FORMER_NAMES, FaultPlan
from topologies.drills.faults.power_switch import PowerSwitch
from topologies.remedies import Message
from topologies.spec.failover_time import FaultKind
from topologies.stack.inventory import Access, Inventory, NodeEntry, Topology
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

POLL_SECONDS = 0.02
EVIDENCE_SECONDS = 5.0

log = logging.getLogger(__name__)


def wait_for(what: str, look: Callable[[], str | None], seconds: float = EVIDENCE_SECONDS) -> str:
    """Call `look` until it returns a sentence; raises FaultFailed with `what` was expected after `seconds`."""
    deadline = Deadline(what, seconds, POLL_SECONDS)
    while (found := look()) is None:
        if not deadline.pause():
            raise FaultFailed(f"{what} was not seen within {seconds:g} s")
    return found


@dataclass(frozen=True)
class Declaration:
    """A row of the table of faults. The schema of a drill file and the manual's table are derived from it."""

    name: str
    kind: FaultKind
    """The guarantee that applies when it hits a primary. A drill of the catalogue can name another one."""
    summary: str = ""
    """What happens, for the manual. Only a fault with a summary can be used in a user's file, with the limits below."""
    options: tuple[str, ...] = ()
    """The fields of `PublicOptions` that it uses."""
    topologies: tuple[Topology, ...] = ("standalone", "replication", "sentinel", "cluster")
    default_target: str = "primary"
    needs_one_primary: bool = False


@dataclass(frozen=True)
class Traits:
    """What must be known about a fault before it exists."""

    ends_servers: bool = False
    """Its targets keep only the data that they have persisted."""
    takes_turns: bool = False
    """It ends one server at a time, while all others are in sync."""
    kills_servers: bool = False
    """Its targets neither hand over nor save, and nothing else in the fault gives their shard a new primary."""
    hits_endpoints: bool = False
    """Aimed at a Docker host, it also hits the endpoints there."""
    needs_replica: bool = False
    """It may destroy a copy of the data."""
    needs_pulumi: bool = False
    """Injecting or healing it may update the stack."""
    needs_test_disks: bool = False
    """It would harm whatever else is on the disk of the user's stack."""
    changes_other_stack: bool = False
    """It changes a second stack, so `run-all` skips it."""
    moves_slots: bool = False
    """Slots may end up on other shards. A cluster that is recreated for a restore distributes them evenly."""
    uses_power_switch: bool = False
    """It can use the user's commands to switch a machine off and on."""
    heals_itself: bool = False
    """The stack must recover without a command, so its spreaders act during the drill."""


def _without_clients(*_arguments: object) -> NoReturn:
    raise FaultFailed("this fault needs the clients of a drill")


@dataclass(frozen=True)
class Scene:
    """The stack that a fault hits, and the drill around it."""

    access: Access
    report_progress: Report = log.info
    other_side: Sequence[str] = ()
    """The addresses from which a network fault cuts its targets off. Default: all other nodes, and the drill's clients."""
    clients_in_network: bool = False
    """Whether the drill's clients run in the stack's network, and not on this machine."""
    has_host_clients: bool = False
    """Whether the user's command (--with) runs. It is always on this machine."""
    probe_key: Callable[[int], str] = _without_clients
    """Returns an unused key of a shard."""
    renew_logins: Callable[[Access, float], None] = _without_clients
    """Gives the clients new passwords and certificates; each switches at a random moment within the given seconds."""
    power: PowerSwitch | None = None
    is_taken_over: bool = False
    """Whether a replica is promoted by hand before the heal."""

    @cached_property
    def containers(self) -> StackContainers:
        return StackContainers(self.access.inventory)


class Fault(ABC):
    """A fault on some nodes. The order is `prepare`, `inject`, `evidence`, `heal`; `heal` may come at any time, several times.

    `makes_backup`: before the fault, `make_backup` is called under load; what was acknowledged before that must not be lost.
    `redundancy_includes_healing`: the time to redundancy counts from the beginning of the heal, because healing is then the work
    of the stack (provisioning), not of the drill. `no_effects`: what a report says when there are no `unwanted_effects`.
    """

    declaration: ClassVar[Declaration]
    traits: ClassVar[Traits] = Traits()
    makes_backup: ClassVar[bool] = False
    redundancy_includes_healing: ClassVar[bool] = False
    no_effects: ClassVar[str] = "no failover and no full copy of the data"

    def __init__(self, scene: Scene, targets: Sequence[NodeEntry], plan: FaultPlan | None = None) -> None:
        self.scene = scene
        self.containers = scene.containers
        self.access = scene.access
        """A fault that changes passwords, certificates or hosts replaces it; that of the scene stays."""
        self.plan = plan or FaultPlan(do=self.declaration.name)
        self.targets = tuple(self.aim(targets))
        if not self.targets:
            raise FaultFailed(f"{self.declaration.name} has no target")

    def aim(self, chosen: Sequence[NodeEntry]) -> Sequence[NodeEntry]:
        """What the fault hits when the drill has chosen these nodes."""
        return chosen

    @classmethod
    def misfit(cls, _drill: str, _inventory: Inventory) -> str | Message | None:
        """Why the drill of this name cannot inject the fault into a stack, or None if it can."""
        return None

    @property
    def name(self) -> str:
        """The name of the fault in a report."""
        return FORMER_NAMES.get(self.declaration.name, self.declaration.name)

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.targets)

    @property
    def shards(self) -> tuple[int, ...]:
        """Shards that may be affected; a sentinel belongs to none."""
        return tuple(sorted({node.shard for node in self.targets if not node.is_sentinel}))

    def prepare(self) -> None:
        """Do whatever takes time and does not disturb the stack."""
        return

    def make_backup(self) -> str:
        """Make the backup that `heal` restores; returns what was made."""
        raise FaultFailed(f"{self.name} makes no backup")

    @abstractmethod
    def inject(self) -> str:
        """Break it, at once; returns what was done, in one sentence."""

    @abstractmethod
    def evidence(self) -> str:
        """One sentence that proves the effect. Raises FaultFailed if there was none: such a drill would prove nothing."""

    def ended_servers(self) -> tuple[str, ...] | None:
        """The targets that ended although they must survive this fault. None if the fault itself ends or isolates them."""
        return None

    def unwanted_effects(self) -> Mapping[str, str] | None:
        """By node, what a change that nobody may notice did to it. None if the fault is meant to be noticed."""
        return None

    def current_access(self, access: Access) -> Access:
        """The access to the stack after the fault, which may have changed passwords and certificates."""
        return access

    @abstractmethod
    def heal(self) -> str:
        """Undo it and wait until it is undone; returns what was done."""

    def await_self_healing(self) -> str | None:
        """After the heal, wait for what the stack must repair by itself; returns what it has not repaired."""
        return None

    def for_each_target(self, what: str, look: Callable[[NodeEntry], str | None], seconds: float = EVIDENCE_SECONDS) -> str:
        """Wait until `look` returns a sentence for every target; `what` is what was expected of each."""
        sentences = self.containers.each(
            self.targets, lambda node: wait_for(f"{what} of {node.name}", lambda: look(node), seconds)
        )
        return "; ".join(sentences)
