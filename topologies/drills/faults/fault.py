"""What every fault is made of."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import ClassVar

from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.remedies import Message
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.waiting import Deadline

POLL_SECONDS = 0.02
EVIDENCE_SECONDS = 5.0


def wait_for(what: str, look: Callable[[], str | None], seconds: float = EVIDENCE_SECONDS) -> str:
    """Call `look` until it returns a sentence; raises FaultFailed with `what` was expected after `seconds`."""
    deadline = Deadline(what, seconds, POLL_SECONDS)
    while (found := look()) is None:
        if not deadline.pause():
            raise FaultFailed(f"{what} was not seen within {seconds:g} s")
    return found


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
    changes_logins: bool = False
    """It changes passwords, certificates or ports."""
    changes_other_stack: bool = False
    """It changes a second stack, so `run-all` skips it."""
    moves_slots: bool = False
    """Slots may end up on other shards. A cluster that is recreated for a restore distributes them evenly."""
    uses_power_switch: bool = False
    """It can use the user's commands to switch a machine off and on."""
    heals_itself: bool = False
    """The stack must recover without a command, so its spreaders act during the drill."""


class Fault(ABC):
    """A fault on some nodes. The order is `prepare`, `inject`, `evidence`, `heal`; `heal` may come at any time, several times.

    `makes_backup`: before the fault, `make_backup` is called under load; what was acknowledged before that must not be lost.
    `redundancy_includes_healing`: the time to redundancy counts from the beginning of the heal, because healing is then the work
    of the stack (provisioning), not of the drill. `no_effects`: what a report says when there are no `unwanted_effects`.
    """

    name: ClassVar[str]
    traits: ClassVar[Traits] = Traits()
    makes_backup: ClassVar[bool] = False
    redundancy_includes_healing: ClassVar[bool] = False
    no_effects: ClassVar[str] = "no failover and no full copy of the data"

    def __init__(self, containers: StackContainers, targets: Sequence[NodeEntry]) -> None:
        if not targets:
            raise FaultFailed(f"{self.name} has no target")
        self.containers = containers
        self.targets = tuple(targets)

    @classmethod
    def misfit(cls, _drill: str, _inventory: Inventory) -> str | Message | None:
        """Why the drill of this name cannot inject the fault into a stack, or None if it can."""
        return None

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
