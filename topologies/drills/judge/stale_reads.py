"""Did reads from one primary go back in time?"""

from typing import NamedTuple

from topologies.drills.events import Fault, Operation, Record, Role
from topologies.drills.judge.checker import SinglePassChecker
from topologies.drills.judge.verdict import EXAMPLES, SECOND, Check, Verdict
from topologies.util.plural import plural

ROLE_DELAY = int(0.5 * SECOND)
"""A role change is recorded at most this long after it happened: the watcher's period and its time-out.

In a large cluster the period is longer. That does not matter here, because replicas of a cluster send reads to their primary.
"""


class _StaleRead(NamedTuple):
    """A read that ended at `end`; what it should have returned was known from a request that began at `known_since`."""

    node: str
    known_since: int
    end: int
    text: str


class _Newest(NamedTuple):
    """The newest value of a lane, and the start of the request that was answered with it."""

    node: str = ""
    value: int = 0
    since: int = 0


class StaleReads(SinglePassChecker):
    """A read from a primary must not return less than that node acknowledged, or returned, before the read began.

    This holds while the node stays primary. It starts anew when another node answers for the lane, when the node said that it is
    a replica, and when the node was the target of a fault, because it may have restarted: what it lost is a matter of the check
    for lost writes. A request that began before the end of a fault may have been carried out before it, however late its answer
    came. Faults and role changes are recorded after they happened, so a stale read is excused later if one of them explains it.
    Each lane has one client, which does one thing at a time, so its records are in the order of events.
    """

    def __init__(self) -> None:
        self._newest: dict[int, _Newest] = {}
        self._roles: dict[str, tuple[str, int]] = {}
        self._fault_ended: dict[str, int] = {}
        self._stale: list[_StaleRead] = []
        self.reads = 0

    def add(self, record: Record) -> None:
        if isinstance(record, Operation):
            if record.outcome == "ok" and record.node is not None:
                self._add_answer(record, record.node)
        elif isinstance(record, Fault) and record.stage in ("inject", "heal"):
            targets = set(record.targets)
            self._forget(targets)
            self._fault_ended |= dict.fromkeys(targets, record.until)
            self._excuse(targets, record.at, record.until)
        elif isinstance(record, Role) and record.seen_by == record.node and record.role in ("primary", "replica"):
            self._roles[record.node] = (record.role, record.at)
            if record.role == "replica":
                self._forget({record.node})
                self._excuse({record.node}, record.at - ROLE_DELAY, None)

    def _forget(self, nodes: set[str]) -> None:
        self._newest = {lane: newest for lane, newest in self._newest.items() if newest.node not in nodes}

    def _excuse(self, nodes: set[str], since: int, until: int | None) -> None:
        self._stale = [
            read
            for read in self._stale
            if not (read.node in nodes and read.end >= since and (until is None or read.known_since <= until))
        ]

    def _was_primary(self, node: str, at: int) -> bool:
        role, since = self._roles.get(node, ("primary", 0))
        return role == "primary" or at < since - ROLE_DELAY

    def _add_answer(self, operation: Operation, node: str) -> None:
        if operation.kind == "read":
            self.reads += 1
        elif operation.end > self._roles.get(node, ("", 0))[1]:
            self._roles[node] = ("primary", operation.end)  # only a primary acknowledges writes
        if operation.start <= self._fault_ended.get(node, -1) or not self._was_primary(node, operation.end):
            return  # from before the fault or role change: clients send their records a little later than the drill does
        newest = self._newest.get(operation.lane, _Newest())
        if newest.node != node:
            newest = _Newest(node)
        if operation.value >= newest.value:
            newest = _Newest(node, operation.value, operation.start)
        elif operation.kind == "read":
            at = operation.end / SECOND
            text = f"lane {operation.lane}: {node} returned {operation.value} at {at:.3f} s after it had returned {newest.value}"
            self._stale.append(_StaleRead(node, newest.since, operation.end, text))
        self._newest[operation.lane] = newest

    def check(self) -> Check:
        stale = len(self._stale)
        figures = {"reads": self.reads, "stale": stale}
        if stale:
            summary = f"{stale:,} of {plural(self.reads, 'read')} went back in time"
            return Check("stale", Verdict.FALSE, summary, figures, tuple(read.text for read in self._stale[:EXAMPLES]))
        if not self.reads:
            return Check("stale", Verdict.UNKNOWN, "nothing was read, so nothing is proven", figures)
        return Check("stale", Verdict.TRUE, f"none of {plural(self.reads, 'read')} went back in time", figures)
