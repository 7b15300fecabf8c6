"""For how long did each shard refuse or stall writes, and what took so long?"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from topologies.drills.events import NOTHING_HEALED, Client, Fault, Lane, Operation, Phase, Record, Role, Shed, Stall
from topologies.drills.judge.checker import SinglePassChecker
from topologies.drills.judge.machine_stalls import MachineStalls
from topologies.drills.judge.outages import BUCKET, STALL, Latencies, Outage, WriteTimes
from topologies.drills.judge.verdict import SECOND, Check, Figure, Verdict

MAIN = "main"
"""The side of the network on which most clients are."""
LOAD_ENDS = ("stop", "audit")
WAIT_FOR_HEAL = SECOND // 2
"""An outage that had lasted so long when the heal began was waiting for it. Shorter ones may meet it by chance."""


@dataclass(frozen=True)
class ShardWindow:
    """What the clients of one side observed on one shard. Times in seconds.

    `outages` are those since the fault, stalls included, with start and end counted from the fault; `unavailable` is their sum.
    `longest_gap` is the longest time without an acknowledged write, even if none was tried. `slowest_client` is the longest time
    that a single client waited for an acknowledgement.

    The longest outage has three parts, None where the role change was not observed: detection until somebody called the node
    failed, election until a node called itself primary, and client recovery.

    `stopped_until_heal`: writes had not come back when the drill began to heal its fault.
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
    stopped_until_heal: bool = False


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
class _ClientWaits:
    """When one client had to wait for an acknowledgement. Its writes come in order."""

    outages: list[Outage] = field(default_factory=list)
    """From a refused write to the next acknowledged one."""
    slow_writes: list[tuple[int, int]] = field(default_factory=list)
    """Start and end of the other acknowledged writes that may have met a stall."""

    def add(self, write: Operation) -> None:
        is_waiting = bool(self.outages) and self.outages[-1].end is None
        if write.outcome != "ok":
            if not is_waiting:
                self.outages.append(Outage(write.start, None, refused=1))
        elif is_waiting:
            self.outages[-1] = self.outages[-1]._replace(end=write.end)
        elif write.end - write.start >= STALL:
            self.slow_writes.append((write.start, write.end))

    def outages_since(self, fault: int) -> list[Outage]:
        lasting = [outage for outage in self.outages if outage.end is None or outage.end > fault]
        return [outage._replace(start=max(outage.start, fault)) for outage in lasting]


@dataclass
class _Writes:
    times: WriteTimes = field(default_factory=WriteTimes)
    latencies: Latencies = field(default_factory=Latencies)
    clients: defaultdict[int, _ClientWaits] = field(default_factory=lambda: defaultdict(_ClientWaits))
    counts: dict[str, int] = field(default_factory=lambda: {"ok": 0, "fail": 0, "info": 0, "shed": 0})


class Unavailability(SinglePassChecker):
    """Takes in writes, faults and role changes.

    A lane counts for the shard that had its slot at first. Once slots have moved, or behind a proxy that hides its shards, some
    lanes of a shard can go on while the others are refused. With `by_client`, its outages are those of its worst client.
    """

    def __init__(self, by_client: bool = False) -> None:
        self._by_client = by_client
        self._shard_of_node: dict[str, int] = {}
        self._hit: set[int] = set()
        self._side_of_client: dict[int, str] = {}
        self._place_of_lane: dict[int, Place] = {}
        self._writes: dict[Place, _Writes] = {}
        self._roles: dict[int, list[Role]] = {}
        self._machine = MachineStalls()
        self._heals: list[int] = []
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
        elif isinstance(record, Stall):
            self._machine.add(record)
        elif isinstance(record, Client):
            self._side_of_client[record.client] = record.side
        elif isinstance(record, Lane):
            self._place_of_lane[record.lane] = Place(record.shard or 0, self._side_of_client.get(record.client, MAIN))
        elif isinstance(record, Fault):
            if record.stage == "inject":
                self._hit.update(record.shards)
                if self.injected is None:
                    self.injected = record.at
            elif record.stage == "heal" and record.text != NOTHING_HEALED:
                self._heals.append(record.at)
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
        writes.clients[operation.client].add(operation)
        if operation.outcome == "ok":
            writes.times.acknowledge(operation.end)
            writes.latencies.add(operation.start, operation.end)
            if operation.node is not None:
                self._note_node(operation.node, place.shard)
        else:
            writes.times.refuse(operation.start, operation.end)

    def _note_node(self, node: str, shard: int) -> None:
        """A node that serves the lanes of two shards shows a slot migration, also one that the drill was not told of."""
        if self._shard_of_node.setdefault(node, shard) != shard:
            self._by_client = True

    def _stalled_writes(self, client: _ClientWaits, shortest: int) -> list[tuple[int, int]]:
        """Those that waited for at least `shortest` since the fault, not counting the time in which the client could not run."""
        stalled = []
        for sent, end in client.slow_writes:
            start = max(sent, self.injected or 0)
            if end - start >= shortest and end - start - self._machine.seconds(start, end) * SECOND >= shortest:
                stalled.append((start, end))
        return stalled

    def _outages_of_clients(self, place: Place) -> list[list[Outage]]:
        """For each client, its outages and stalls since the fault."""
        writes = self._writes[place]
        fault = self.injected or 0
        shortest = writes.latencies.shortest_stall(fault)
        found = []
        for client in writes.clients.values():
            outages = client.outages_since(fault)
            stalls = [Outage(start, end, refused=0) for start, end in self._stalled_writes(client, shortest)]
            found.append(sorted([*outages, *stalls], key=lambda outage: outage.start))
        return found

    def _outages_of_shard(self, place: Place) -> list[Outage]:
        """The outages and stalls since the fault in which no client of the shard had a write acknowledged."""
        writes = self._writes[place]
        fault = self.injected or 0
        shortest = writes.latencies.shortest_stall(fault)
        slow_writes = [write for client in writes.clients.values() for write in self._stalled_writes(client, shortest)]
        start_by_end = {stall.end: stall.start for stall in writes.times.stalls(slow_writes, shortest)}
        outages = []
        for outage in writes.times.outages():
            start = min(outage.start, start_by_end.pop(outage.end, outage.start))
            if not self._began_before_fault(outage):
                outages.append(outage._replace(start=start))
        outages += [Outage(start, end, refused=0) for end, start in start_by_end.items()]
        return sorted(outages, key=lambda outage: outage.start)

    def _outages_since_fault(self, place: Place) -> list[Outage]:
        of_shard = self._outages_of_shard(place)
        if not self._by_client:
            return of_shard
        until = self._observed_until
        candidates = [of_shard, *self._outages_of_clients(place)]
        return max(candidates, key=lambda outages: sum(outage.seconds(until) for outage in outages))

    def _unended_outages(self, place: Place) -> list[Outage]:
        """Those that still lasted when the load ended."""
        writes = self._writes[place]
        outages = list(writes.times.outages())
        if self._by_client:
            outages += [outage for client in writes.clients.values() for outage in client.outages]
        return [outage for outage in outages if outage.end is None]

    def _has_waited_for_heal(self, outage: Outage) -> bool:
        return any(outage.start + WAIT_FOR_HEAL <= heal and (outage.end is None or heal < outage.end) for heal in self._heals)

    @property
    def _observed_until(self) -> int:
        return max((writes.times.latest for writes in self._writes.values()), default=0)

    def windows(self) -> tuple[ShardWindow, ...]:
        """One window per shard and side, in that order."""
        return tuple(self._window(place) for place in sorted(self._writes))

    def _window(self, place: Place) -> ShardWindow:
        writes, until, fault = self._writes[place], self._observed_until, self.injected
        outages = self._outages_since_fault(place)
        waits = [outage.seconds(until) for outages_of_client in self._outages_of_clients(place) for outage in outages_of_client]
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
            slowest_client=round(max(waits, default=0.0), 4),
            recovered=not self._unended_outages(place),
            acknowledged=writes.counts["ok"],
            refused=writes.counts["fail"],
            unknown=writes.counts["info"],
            shed=writes.counts["shed"],
            stopped_until_heal=any(map(self._has_waited_for_heal, outages)),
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
        unended = [outage for place in self._writes if place.side == MAIN for outage in self._unended_outages(place)]
        return max((outage.seconds(until) for outage in unended), default=0.0)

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
            summary = f"writes stopped for at most {longest.unavailable:.3f} s (shard {longest.shard})"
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
