"""For how long did each shard refuse writes, and what took so long?"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from topologies.drills.events import Client, Fault, Lane, Operation, Phase, Record, Role, Shed
from topologies.drills.judge.checker import SinglePassChecker
from topologies.drills.judge.outages import BUCKET, Outage, WriteTimes
from topologies.drills.judge.verdict import SECOND, Check, Figure, Verdict

MAIN = "main"
"""The side of the network on which most clients are."""
LOAD_ENDS = ("stop", "audit")


@dataclass(frozen=True)
class ShardWindow:
    """What the clients of one side observed on one shard. Times in seconds.

    `outages` are those that began with the fault or later, with start and end counted from the fault; `unavailable` is their sum.
    `longest_gap` is the longest time without an acknowledged write, even if none was tried. `slowest_client` is the longest time
    that a single client waited from its first refused to its next acknowledged write.

    The longest outage has three parts, None where the role change was not observed: detection until somebody called the node
    failed, election until a node called itself primary, and client recovery.
    """

    shard: int
    side: str
    hit: bool
    outages: tuple[tuple[float, float | None], ...]
    unavailable: float
    longest_gap: float
    slowest_client: float
    recovered: bool
    acknowledged: int
    refused: int
    unknown: int
    shed: int
    detection: float | None = None
    election: float | None = None
    client_recovery: float | None = None


class SteadyOutage(NamedTuple):
    """An outage that began before the fault. `end` is at most the fault."""

    shard: int
    start: int
    end: int


class Place(NamedTuple):
    """A shard as seen from one side of the network."""

    shard: int
    side: str


@dataclass
class _Writes:
    times: WriteTimes = field(default_factory=WriteTimes)
    counts: dict[str, int] = field(default_factory=lambda: {"ok": 0, "fail": 0, "info": 0, "shed": 0})


class Unavailability(SinglePassChecker):
    """Takes in writes, faults and role changes.

    A lane counts for the shard that had its slot at first. Once slots have moved, some lanes of a shard can go on while the
    others are refused. The outages of a shard are then those of its worst client.
    """

    def __init__(self, slots_move: bool = False) -> None:
        self._slots_move = slots_move
        self._shard_of_node: dict[str, int] = {}
        self._client_outages: defaultdict[tuple[Place, int], list[Outage]] = defaultdict(list)
        self._hit: set[int] = set()
        self._side_of_client: dict[int, str] = {}
        self._place_of_lane: dict[int, Place] = {}
        self._writes: dict[Place, _Writes] = {}
        self._roles: dict[int, list[Role]] = {}
        self._waiting_clients: dict[int, tuple[int, Place]] = {}
        self._slowest: dict[Place, int] = {}
        self._first_start: int | None = None
        self.injected: int | None = None
        self.load_ended: int | None = None

    def add(self, record: Record) -> None:
        if isinstance(record, Operation):
            if record.kind == "write":
                self._add_write(record)
        elif isinstance(record, Shed):
            writes = self._writes_at(self._place_of_lane.get(record.lane, Place(0, MAIN)))
            writes.counts["shed"] += record.writes
            writes.times.refuse(record.start, record.end, sent=False)
        elif isinstance(record, Client):
            self._side_of_client[record.client] = record.side
        elif isinstance(record, Lane):
            self._place_of_lane[record.lane] = Place(record.shard or 0, self._side_of_client.get(record.client, MAIN))
        elif isinstance(record, Fault):
            if record.stage == "inject":
                self._hit.update(record.shards)
                if self.injected is None:
                    self.injected = record.at
        elif isinstance(record, Role):
            self._roles.setdefault(record.shard, []).append(record)
        elif isinstance(record, Phase) and record.name in LOAD_ENDS and self.load_ended is None:
            self.load_ended = record.at

    def _writes_at(self, place: Place) -> _Writes:
        writes = self._writes.get(place)
        if writes is None:
            writes = self._writes[place] = _Writes()
        return writes

    def _add_write(self, operation: Operation) -> None:
        place = self._place_of_lane.get(operation.lane, Place(0, MAIN))
        writes = self._writes_at(place)
        writes.counts[operation.outcome] += 1
        if self._first_start is None or operation.start < self._first_start:
            self._first_start = operation.start
        if operation.outcome == "ok":
            writes.times.acknowledge(operation.end)
            if operation.node is not None:
                self._note_node(operation.node, place.shard)
            waiting = self._waiting_clients.pop(operation.client, None)
            if waiting is not None:
                since, waited_at = waiting
                self._slowest[waited_at] = max(self._slowest.get(waited_at, 0), operation.end - since)
                self._client_outages[waited_at, operation.client].append(Outage(since, operation.end, refused=1))
        else:
            writes.times.refuse(operation.start, operation.end)
            if self.injected is not None:
                self._waiting_clients.setdefault(operation.client, (operation.start, place))

    def _note_node(self, node: str, shard: int) -> None:
        """A node that serves the lanes of two shards shows a slot migration, also one that the drill was not told of."""
        if self._shard_of_node.setdefault(node, shard) != shard:
            self._slots_move = True

    def _outages_since_fault(self, place: Place) -> list[Outage]:
        of_shard = [outage for outage in self._writes[place].times.outages() if not self._began_before_fault(outage)]
        if not self._slots_move:
            return of_shard
        by_client = {client: list(outages) for (where, client), outages in self._client_outages.items() if where == place}
        for client, (since, where) in self._waiting_clients.items():
            if where == place:
                by_client.setdefault(client, []).append(Outage(since, None, refused=1))
        until = self._observed_until
        return max([of_shard, *by_client.values()], key=lambda outages: sum(outage.seconds(until) for outage in outages))

    @property
    def _observed_until(self) -> int:
        return max((writes.times.latest for writes in self._writes.values()), default=0)

    def windows(self) -> tuple[ShardWindow, ...]:
        """One window per shard and side, in that order."""
        slowest = dict(self._slowest)
        for since, place in self._waiting_clients.values():
            slowest[place] = max(slowest.get(place, 0), self._observed_until - since)
        return tuple(self._window(place, slowest.get(place, 0)) for place in sorted(self._writes))

    def _window(self, place: Place, slowest: int) -> ShardWindow:
        writes, until, fault = self._writes[place], self._observed_until, self.injected
        all_outages = writes.times.outages()
        outages = self._outages_since_fault(place)
        longest = max(outages, key=lambda outage: outage.seconds(until), default=None)
        gap_from = fault if fault is not None else (self._first_start or 0)

        def since_fault(moment: int) -> float:
            return round((moment - (fault or 0)) / SECOND, 4)

        return ShardWindow(
            shard=place.shard,
            side=place.side,
            hit=place.shard in self._hit,
            outages=tuple((since_fault(start), None if end is None else since_fault(end)) for start, end, _ in outages),
            unavailable=round(sum(outage.seconds(until) for outage in outages), 4),
            longest_gap=round(writes.times.longest_gap(gap_from, min(until, self.load_ended or until)) / SECOND, 4),
            slowest_client=round(slowest / SECOND, 4),
            recovered=all(outage.end is not None for outage in all_outages),
            acknowledged=writes.counts["ok"],
            refused=writes.counts["fail"],
            unknown=writes.counts["info"],
            shed=writes.counts["shed"],
            **(self._parts(place.shard, longest) if longest is not None else {}),
        )

    def _parts(self, shard: int, outage: Outage) -> dict[str, float | None]:
        """Detection, election and client recovery. Roles are polled, so a promotion may be recorded just after a client already
        wrote: the parts are cut to the outage."""
        since = self.injected or 0
        roles = [role for role in self._roles.get(shard, ()) if role.at >= since]
        failed = min((role.at for role in roles if role.role == "failed"), default=None)
        promoted = min((role.at for role in roles if role.role == "primary" and role.seen_by == role.node), default=None)
        if outage.end is None or promoted is None or promoted < outage.start:
            return {}
        promoted = min(promoted, outage.end)
        recovery = {"client_recovery": (outage.end - promoted) / SECOND}
        if failed is None or failed > promoted:
            return {**recovery}
        failed = max(failed, outage.start)
        return {"detection": (failed - outage.start) / SECOND, "election": (promoted - failed) / SECOND, **recovery}

    def outages(self) -> list[tuple[int, int]]:
        """Start and end of each outage of any shard, by the clock of the history."""
        until = self._observed_until
        return [(one.start, one.end or until) for writes in self._writes.values() for one in writes.times.outages()]

    def still_refusing_seconds(self) -> float:
        """For how long shards on the main side had refused writes when the load ended; 0 if all accepted them again."""
        until = self._observed_until
        return max(
            (
                outage.seconds(until)
                for place, writes in self._writes.items()
                for outage in writes.times.outages()
                if place.side == MAIN and outage.end is None
            ),
            default=0.0,
        )

    @property
    def hit_but_unobserved(self) -> frozenset[int]:
        """Shards that the fault was aimed at, and to which no client on the main side wrote: nothing is known about them."""
        return frozenset(self._hit - {place.shard for place in self._writes if place.side == MAIN})

    def _began_before_fault(self, outage: Outage) -> bool:
        """The fault did not cause such an outage, even if it lasted longer. The tolerance is for writes that were on their way
        when the fault struck."""
        if self.injected is None:
            return False
        return outage.start <= self.injected - BUCKET or (outage.end is not None and outage.end <= self.injected)

    def steady_outages(self) -> tuple[SteadyOutage, ...]:
        """Outages that began before the fault: the drill did not start from a steady state.

        Clients that are only late, on a busy machine, are none, unless the fault finds them so: it may have caused the rest.
        """
        if self.injected is None:
            return ()
        return tuple(
            SteadyOutage(place.shard, outage.start, min(self.injected, self.injected if outage.end is None else outage.end))
            for place, writes in sorted(self._writes.items())
            for outage in writes.times.outages()
            if self._began_before_fault(outage) and (outage.refused or outage.end is None or outage.end > self.injected)
        )

    def check_steady(self) -> Check:
        """Was every write accepted before the fault?"""
        if self.injected is None:
            return Check("steady", Verdict.UNKNOWN, "the history shows no fault")
        if not any(writes.times.acknowledged for writes in self._writes.values()):
            return Check("steady", Verdict.UNKNOWN, "no write was acknowledged at all")
        outages = self.steady_outages()
        if outages:
            longest = max(outages, key=lambda outage: outage.end - outage.start)
            seconds = (longest.end - longest.start) / SECOND
            summary = (
                f"shard {longest.shard} refused writes for {seconds:.3f} s before the fault, so what followed proves nothing"
            )
            return Check("steady", Verdict.UNKNOWN, summary, {"outages": len(outages), "seconds": round(seconds, 3)})
        return Check("steady", Verdict.TRUE, "no write was refused before the fault", {"outages": 0})

    def check(self) -> Check:
        """Did every shard accept writes again, as the clients on the main side see it?"""
        windows = [window for window in self.windows() if window.side == MAIN]
        figures = {name: value for window in windows for name, value in _figures(window).items()}
        if not any(window.acknowledged for window in windows):
            return Check("window", Verdict.UNKNOWN, "no write was acknowledged, so no window can be measured", figures)
        refusing = [window for window in windows if not window.recovered]
        if refusing:
            shards = ", ".join(str(window.shard) for window in refusing)
            return Check("window", Verdict.FALSE, f"shard {shards} still refused writes when the load ended", figures)
        longest = max(windows, key=lambda window: window.unavailable)
        if longest.unavailable:
            summary = f"writes were refused for at most {longest.unavailable:.3f} s (shard {longest.shard})"
        else:
            summary = "no shard refused writes"
        return Check("window", Verdict.TRUE, summary, figures)


def _figures(window: ShardWindow) -> Mapping[str, Figure]:
    prefix = f"shard_{window.shard}"
    return {
        f"{prefix}_unavailable_seconds": window.unavailable,
        f"{prefix}_longest_gap_seconds": window.longest_gap,
        f"{prefix}_slowest_client_seconds": window.slowest_client,
    }
