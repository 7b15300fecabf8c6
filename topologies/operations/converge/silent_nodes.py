"""Handles unreachable nodes during a wait: restarts hung servers, and ends the wait if a node cannot start.

Redis 8.0 to 8.10 have a bug in the cluster bus. If a message that a node sent before its promotion arrives after one from the
demoted primary, the receiver sees each as a replica of the other, and loops forever looking for their primary (as in valkey
issues 609 and 1015). It spins and answers no requests until it is restarted.
"""

from collections.abc import Callable, Collection

from topologies.docker.containers.node_containers import Containers
from topologies.errors import ToolkitError
from topologies.health.observing.observation import Observation
from topologies.remedies import Message
from topologies.servers.replies import ClusterNode
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util import real_time as time
from topologies.util.progress import Report

STARTING_SECONDS = 1.0
"""A node that is silent for less than this has probably just been started."""
SILENT_SECONDS = 5.0
"""Delay between the cluster marking a node as failed and the check of its CPU usage."""
BUSY_SHARE = 0.1
"""CPU usage, in cores, from which a server counts as spinning. A frozen or disk-bound one uses almost none."""
LAST_WORDS = "Ignore stale message"
"""What a server logs about the message that sends it into the endless loop."""


def given_up(seen: Observation, inventory: Inventory) -> tuple[str, ...]:
    """Unreachable nodes that every reachable primary lists as failed. Pure."""
    found = []
    for node in inventory.data_nodes:
        if seen.of(node.name).reachable or seen.of(node.name).foreign:
            continue
        views = _lines_about(node, seen)
        if views and all(any(line.is_failed for line in lines) for lines in views):
            found.append(node.name)
    return tuple(found)


def _lines_about(node: NodeEntry, seen: Observation) -> list[list[ClusterNode]]:
    """What each reachable primary with slots lists at the address of a node."""
    primaries = [state.cluster for state in seen.nodes if state.cluster and state.is_primary and state.cluster.slots]
    return [[line for line in view.others if line.address == node.address] for view in primaries]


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
            self._restart_hung(self._containers, observation, now)
            return self._containers.gave_up(self._inventory.node(name) for name in waiting)
        except ToolkitError as error:
            if not self._has_reported:
                self._report(f"{', '.join(waiting)} cannot be looked at: {error!s}")
            self._has_reported = True
            return None

    def _restart_hung(self, containers: Containers, observation: Observation, now: float) -> None:
        """Restart each hung node only once: if it blocks again, it is doing slow work that restarts would interrupt."""
        for name, since in self._given_up_since.items():
            if now - since < SILENT_SECONDS or name in self._restarted:
                continue
            self._given_up_since[name] = now
            if hangs(containers, name, observation):
                containers.restart(self._inventory.node(name), patience_seconds=0)
                self._restarted.add(name)
                self._report(f"{name} hung and was restarted: it answered nobody, and the cluster had given it up")


def hangs(containers: Containers, name: str, seen: Observation) -> bool:
    """Whether a node that was given up is busy on the CPU, and can be killed without harm. Takes a second or two.

    A node without slots serves no clients. One that no replica has replaced may only be running a long command, so its log must
    show the bug, and its append-only file must have its writes.
    """
    node = containers.inventory.node(name)
    if any(line.slots for lines in _lines_about(node, seen) for line in lines):
        logs_writes = containers.inventory.parameters["data"]["appendonly"] == "yes"
        if not logs_writes or LAST_WORDS not in containers.last_line_of_server(node):
            return False
    share = containers.processor_share(node)
    return share is not None and share >= BUSY_SHARE
