"""Makes events of what the nodes have noted: starts, stops, crashes and new primaries (topologies/node/events.sh). Pure."""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from topologies.events.event import Event, Kind
from topologies.stack.inventory import Inventory
from topologies.util.byte_sizes import format_bytes
from topologies.util.event_record import Record

SAME_CHANGE_SECONDS = 10
"""Two nodes note one change of primary within this time, by the clocks of their two hosts."""
SIGNAL_STATUS = 128
"""A shell reports a signal as this plus its number."""
_OUTSIDE = {"nobody": "it had followed no node", "site": "it had followed the other site"}
_LINUX_SIGNALS = {4: "SIGILL", 6: "SIGABRT", 7: "SIGBUS", 8: "SIGFPE", 9: "SIGKILL", 11: "SIGSEGV"}


def node_events(records: Sequence[Record], inventory: Inventory | None) -> list[Event]:
    """`records` are in order of time."""
    runs = list(_runs(records))
    changes = _PrimaryChanges(records, runs, _names(records, inventory))
    # The nodes of a new stack follow nobody until one of them is made its first primary. That is no change.
    first_end = min((event.at for event in runs if event.kind is not Kind.START), default=math.inf)
    promotions = [record for record in records if record.kind == "promoted"]
    later = [record for record in promotions if record.text("former") != "nobody" or record.at > first_end]
    return [*runs, *map(changes.event, later)]


def _runs(records: Sequence[Record]) -> Iterator[Event]:
    causes = {(record.node, record.at): record.text("cause") for record in records if record.kind == "cause"}
    restores = [record.at for record in records if record.kind == "killed" and record.text("is_restore")]
    started_at: dict[str, float] = {}
    for record in records:
        node = record.node
        match record.kind:
            case "started":
                started_at[node] = record.at
                yield Event(record.at, Kind.START, f"{node} started", (node,))
            case "stopped":
                yield _stop(record)
            case "refused":
                yield _crash(record.at, node, "could not start", "see its log")
            case "killed" if _is_for_restore(record, restores, started_at.get(node, 0.0)):
                yield Event(record.at, Kind.STOP, f"{node} was stopped for a restore", (node,))
            case "killed":
                yield _kill(record, started_at.get(node, 0.0))
            case "crashed" if record.number("status") == 0:
                yield Event(record.at, Kind.STOP, f"{node} stopped: a client sent SHUTDOWN", (node,), {"cause": "SHUTDOWN"})
            case "crashed":
                yield _crash(record.at, node, "crashed", causes.get((node, record.at)) or _cause_by_status(record))


def _is_for_restore(kill: Record, restores: Sequence[float], started_at: float) -> bool:
    """A restore kills sentinels that do not stop, and starts them after the data nodes. Only those know of the restore."""
    if kill.node.startswith("sentinel-"):
        return any(started_at <= restored_at <= kill.at for restored_at in restores)
    return bool(kill.text("is_restore"))


def _stop(record: Record) -> Event:
    if not record.number("status"):
        return Event(record.at, Kind.STOP, f"{record.node} stopped", (record.node,))
    return _crash(record.at, record.node, "failed while it stopped", _cause_by_status(record))


def _crash(at: float, node: str, what: str, cause: str) -> Event:
    return Event(at, Kind.CRASH, f"{node} {what}: {cause}", (node,), {"cause": cause})


def _kill(record: Record, started_at: float) -> Event:
    """The event stands at the node's last sign of life. Without one, it stands at the start that has found out."""
    cause = "its container was killed, or its host failed"
    seen_at = record.number("seen_at")
    if seen_at is None:
        return _crash(record.at, record.node, "had crashed", cause)
    return _crash(min(record.at, max(seen_at, started_at)), record.node, "crashed", cause)


def _cause_by_status(record: Record) -> str:
    status = record.number("status") or 0
    if status <= SIGNAL_STATUS:
        return f"exit code {status}"
    if limit := record.number("memory_limit"):
        return f"out of memory (OOM kill at {format_bytes(limit)})"
    if record.text("memory_limit"):  # "max": the host itself had none left
        return "out of memory (OOM kill)"
    number = status - SIGNAL_STATUS
    return f"signal {number} ({_LINUX_SIGNALS[number]})" if number in _LINUX_SIGNALS else f"signal {number}"


def _names(records: Sequence[Record], inventory: Inventory | None) -> dict[str, str]:
    """The names of the nodes by the last part of their address, which stays when the stack gets another subnet."""
    names = {_octet(record.text("address")): record.node for record in records if record.kind == "started"}
    for node in inventory.nodes if inventory else ():
        names[_octet(node.address)] = node.name
    return names


def _octet(address: str) -> str:
    return address.rpartition(".")[2]


class _PrimaryChanges:
    """Judges a promotion by what the former primary has noted."""

    def __init__(self, records: Sequence[Record], runs: Sequence[Event], names: Mapping[str, str]) -> None:
        self._names = names
        self._ends = [event for event in runs if event.kind is not Kind.START]
        self._depositions = [record for record in records if record.kind == "deposed"]
        self._verdicts = [record for record in records if record.kind in ("lacking", "unknown", "covered")]

    def event(self, promotion: Record) -> Event:
        new = promotion.node
        address = promotion.text("former")
        if address in _OUTSIDE:
            details: dict[str, Any] = {"from": None, "to": new, "writes_lost": None, "lost_bytes": None}
            return Event(promotion.at, Kind.SWITCHOVER, f"{new} became primary; {_OUTSIDE[address]}", (new,), details)

        old = self._names.get(_octet(address), address)
        is_planned = self._is_planned(promotion, old)
        lost_bytes = self._lost_bytes(promotion, old, is_planned)
        if lost_bytes is None:
            loss = "writes may be lost"
        elif lost_bytes:
            loss = f"{format_bytes(lost_bytes)} of writes lost"
        else:
            loss = "no writes lost" if is_planned else "no lost writes found"
        kind = Kind.SWITCHOVER if is_planned else Kind.FAILOVER
        text = f"{'planned' if is_planned else 'unplanned'} {kind} {old} -> {new}, {loss}"
        details = {
            "from": old,
            "to": new,
            "writes_lost": None if lost_bytes is None else lost_bytes > 0,
            "lost_bytes": lost_bytes,
        }
        return Event(promotion.at, kind, text, (old, new), details)

    def _is_planned(self, promotion: Record, old: str) -> bool:
        departure = promotion.text("departure")
        if departure == "handed_over":
            return True
        if any(record.node == old and abs(record.at - promotion.at) <= SAME_CHANGE_SECONDS for record in self._depositions):
            return False
        # By how many seconds each end of the old primary's server was later than the promotion, and whether it was orderly.
        ends = [(event.at - promotion.at, "cause" not in event.details) for event in self._ends if event.nodes == (old,)]
        if any(not is_orderly and -SAME_CHANGE_SECONDS <= later <= 0 for later, is_orderly in ends):
            return False
        # A supervisor of an earlier release announces no handover. Its stop is noted in whole seconds.
        has_stopped_since = any(is_orderly and -1 < later <= SAME_CHANGE_SECONDS for later, is_orderly in ends)
        return departure == "stepped_down" or has_stopped_since

    def _lost_bytes(self, promotion: Record, old: str, is_planned: bool) -> int | None:
        """None if it is unknown. Any node may have had writes that the new primary lacks, but only the old one had all."""
        verdicts = [record for record in self._verdicts if record.text("history") == promotion.text("history")]
        if lacking := [record.number("bytes") or 1 for record in verdicts if record.kind == "lacking"]:
            return max(lacking)
        if is_planned or {record.kind for record in verdicts if record.node == old} == {"covered"}:
            return 0
        return None
