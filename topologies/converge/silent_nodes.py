"""Nodes that do not answer while a command waits for them: servers that hang are restarted, nodes that cannot start end the wait.

Redis 8.0 has a fault in its cluster bus. When a message that a node sent before its promotion arrives after the news of the
demoted primary, the receiver takes each of the two for a replica of the other, and looks for their primary in an endless loop
(the same as valkey issues 609 and 1015). Its process works at full speed, answers nobody and never ends. Only a restart helps. It
is safe, because only a node is restarted that the cluster has given up.
"""

from collections.abc import Callable, Collection

from topologies import real_time as time
from topologies.errors import ToolkitError
from topologies.health.observation import Observation
from topologies.hosts.node_containers import Containers
from topologies.progress import Report
from topologies.stack.inventory import Inventory

STARTING_SECONDS = 1.0
"""A node that is silent for less than this has probably just been started."""
SILENT_SECONDS = 5.0
"""Silence before the process of a node is looked at, counted from the moment at which the cluster has given it up."""
BUSY_SHARE = 0.1
"""Of one processor. A server in a loop takes all that it gets; one that is frozen, or waits for a disk, next to none."""


def given_up(seen: Observation, inventory: Inventory) -> tuple[str, ...]:
    """Silent nodes of a cluster that every primary which answers holds for failed, and for the owner of no slot. Pure.

    None of them serves anybody: a replica, or a primary whose replica took over.
    """
    primaries = [node.cluster for node in seen.nodes if node.cluster and node.is_primary and node.cluster.slots]
    if not primaries:
        return ()
    found = []
    for node in inventory.data_nodes:
        if seen.of(node.name).reachable or seen.of(node.name).foreign:
            continue
        lines = [[line for line in view.others if line.address == node.address] for view in primaries]
        if all(any(line.is_failed for line in known) and not any(line.slots for line in known) for known in lines):
            found.append(node.name)
    return tuple(found)


class SilentNodes:
    """What is known about silent nodes from one look at the stack to the next."""

    def __init__(
        self,
        inventory: Inventory,
        report: Report,
        now: Callable[[], float] = time.monotonic,
        connect: Callable[[Inventory], Containers] = Containers,
    ) -> None:
        self._inventory, self._report, self._now, self._connect = inventory, report, now, connect
        self._containers: Containers | None = None
        self._silent_since: dict[str, float] = {}
        self._given_up_since: dict[str, float] = {}
        self._restarted: set[str] = set()
        self._has_reported = False

    def check(self, observation: Observation, ignored: Collection[str] = ()) -> str | None:
        """Restart servers that hang; returns why a node (other than those `ignored`) cannot start, None while there is hope."""
        now = self._now()
        silent = [node.name for node in observation.nodes if not node.reachable and node.name not in ignored]
        self._silent_since = {name: self._silent_since.get(name, now) for name in silent}
        self._given_up_since = {name: self._given_up_since.get(name, now) for name in given_up(observation, self._inventory)}
        waiting = [name for name, since in self._silent_since.items() if now - since >= STARTING_SECONDS]
        if not waiting:
            return None
        try:
            self._containers = self._containers or self._connect(self._inventory)
            self._restart_hung(self._containers, now)
            return self._containers.gave_up(self._inventory.node(name) for name in waiting)
        except ToolkitError as error:
            if not self._has_reported:
                self._report(f"{', '.join(waiting)} cannot be looked at: {error}")
            self._has_reported = True
            return None

    def _restart_hung(self, containers: Containers, now: float) -> None:
        """Each node once: one that is silent again works at something that takes its time, and would never end it."""
        for name, since in self._given_up_since.items():
            if now - since < SILENT_SECONDS or name in self._restarted:
                continue
            self._given_up_since[name] = now
            if hangs(containers, name):
                containers.restart(self._inventory.node(name), patience_seconds=0)
                self._restarted.add(name)
                self._report(f"{name} hung and was restarted: it answered nobody, and the cluster had given it up")


def hangs(containers: Containers, name: str) -> bool:
    """Whether the processes of a node that answers nobody work all the same. Takes a second or two."""
    share = containers.processor_share(containers.inventory.node(name))
    return share is not None and share >= BUSY_SHARE
