"""Handles unreachable nodes during a wait: restarts hung servers, and ends the wait if a node cannot start.

Redis 8.0 has a bug in its cluster bus. If a message that a node sent before its promotion arrives after one from the demoted
primary, the receiver sees each as a replica of the other, and loops forever looking for their primary (as in valkey issues 609
and 1015). It spins and answers no requests until it is restarted. The restart is safe, because it applies only to nodes that the
cluster has marked as failed and that own no slots.
"""

from collections.abc import Callable, Collection

from topologies.docker.containers.node_containers import Containers
from topologies.errors import ToolkitError
from topologies.health.observing.observation import Observation
from topologies.remedies import Message
from topologies.stack.inventory import Inventory
from topologies.util import real_time as time
from topologies.util.progress import Report

STARTING_SECONDS = 1.0
"""A node that is silent for less than this has probably just been started."""
SILENT_SECONDS = 5.0
"""Delay between the cluster marking a node as failed and the check of its CPU usage."""
BUSY_SHARE = 0.1
"""CPU usage, in cores, from which a server counts as spinning. A frozen or disk-bound one uses almost none."""


def given_up(seen: Observation, inventory: Inventory) -> tuple[str, ...]:
    """Unreachable nodes that every reachable primary lists as failed and without slots. Pure.

    Such a node serves no clients: it is a replica, or a primary whose replica took over.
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
    """Tracks unreachable nodes across observations."""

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

    def check(self, observation: Observation, ignored: Collection[str] = ()) -> str | Message | None:
        """Restart hung servers. Returns why a node outside `ignored` cannot start, or None to keep waiting."""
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
                self._report(f"{', '.join(waiting)} cannot be looked at: {error!s}")
            self._has_reported = True
            return None

    def _restart_hung(self, containers: Containers, now: float) -> None:
        """Restart each hung node only once: if it blocks again, it is doing slow work that restarts would interrupt."""
        for name, since in self._given_up_since.items():
            if now - since < SILENT_SECONDS or name in self._restarted:
                continue
            self._given_up_since[name] = now
            if hangs(containers, name):
                containers.restart(self._inventory.node(name), patience_seconds=0)
                self._restarted.add(name)
                self._report(f"{name} hung and was restarted: it answered nobody, and the cluster had given it up")


def hangs(containers: Containers, name: str) -> bool:
    """Whether an unreachable node is busy on the CPU. Takes a second or two."""
    share = containers.processor_share(containers.inventory.node(name))
    return share is not None and share >= BUSY_SHARE
