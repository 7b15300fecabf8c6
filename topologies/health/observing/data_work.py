"""Tells whether nodes advance in loading, saving or copying data. No wait guesses how long that should take."""

from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from threading import Thread

from topologies.errors import ToolkitError
from topologies.health.observing.observation import INFO_SECTIONS, NodeState, Observation
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import server_info, text
from topologies.servers.timeouts import LOADING_TIMEOUTS
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

STALL_SECONDS = 600.0
"""How long such work may show no progress. A server reports none within one large key."""
REPORT_SECONDS = 10.0


class DataWork:
    """Follows that work through the observations of one wait. Work that starts over advances only beyond its former best."""

    def __init__(self, report: Report = lambda _: None, awaits_snapshots: bool = False) -> None:
        """Without `awaits_snapshots`, a snapshot counts only if a replica of the stack waits for it."""
        self._awaits_snapshots = awaits_snapshots
        self._report = report
        self._best: dict[tuple[str, str], int] = {}
        self._working: set[str] = set()
        self._stall = Deadline("progress", STALL_SECONDS)
        self._next_line = Deadline("the next line", REPORT_SECONDS)

    def advances(self, observation: Observation) -> bool:
        """Whether some node is at work, and the work has not stood still. A node may be too busy to answer in between."""
        self._working &= {node.name for node in observation.nodes if not node.reachable}
        lines = []
        for node in observation.nodes:
            for doing, done, total in _work_of(node, self._awaits_snapshots):
                self._working.add(node.name)
                lines.append(f"{node.name} {doing}" + (f": {min(1, done / total):.0%}" if total else ""))
                if done > self._best.get((node.name, doing), -1):
                    self._best[node.name, doing] = done
                    self._stall.restart()
        if lines and not self._next_line.left:
            self._next_line.restart()
            self._report("; ".join(lines))
        return bool(self._working and self._stall.left)


class SlowAnswers:
    """Asks silent nodes again in the background, and waits long enough for one that is loading."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self._threads: dict[str, Thread] = {}
        self._answers: dict[str, NodeState] = {}

    def added_to(self, observation: Observation) -> Observation:
        """The observation with the late answers that have arrived. They show progress, but are too old for any decision."""
        nodes = []
        for node in observation.nodes:
            late = self._answers.pop(node.name, node)
            nodes.append(late if node.timed_out else node)
            thread = self._threads.get(node.name)
            if node.timed_out and not (thread and thread.is_alive()):
                self._threads[node.name] = Thread(target=self._ask, args=(node.name,), daemon=True)
                self._threads[node.name].start()
        return replace(observation, nodes=tuple(nodes))

    def _ask(self, name: str) -> None:
        node = self._fleet.links[name].node
        if node.is_sentinel:
            return
        link = Link(self._fleet.access, node, timeouts=LOADING_TIMEOUTS)
        with suppress(ToolkitError), closing(link):  # the observation reports that it is silent
            self._answers[name] = NodeState(name, info=server_info(text(link.ask("INFO", *INFO_SECTIONS))))


def is_copying(observation: Observation) -> bool:
    """Whether a node loads its data, or a replica gets its copy or waits for it."""
    return any(any(_work_of(node)) for node in observation.nodes)


def _work_of(node: NodeState, awaits_snapshots: bool = False) -> Iterator[tuple[str, int, int]]:
    """What a node does, how much of it is done, and the total, or 0 if that is unknown."""
    if node.info is None:
        return
    files, link = node.info.persistence, node.info.replication
    if files.loading:
        yield "loads its primary's data" if link.sync_in_progress else "loads its data", *files.loaded_bytes
    elif link.sync_in_progress:
        yield "receives its primary's data", link.sync_bytes, 0
    if awaits_snapshots or any(replica.state != "online" for replica in link.replicas):
        if files.rewrite_in_progress:
            yield "rewrites its append-only file before a replica gets its copy", *files.saved_keys
        elif files.save_in_progress:
            yield "writes a snapshot for a replica", *files.saved_keys
