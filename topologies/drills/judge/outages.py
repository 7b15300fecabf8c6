"""Finds periods without an acknowledged write, in memory that grows with time and failures, not with operations.

It keeps the first and the last acknowledgement of every 10 ms. Two neighbours that are at least 10 ms apart fall into different
buckets, so every gap of that length or more is known to the nanosecond. Shorter gaps are ignored.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from typing import NamedTuple

BUCKET = 10_000_000
"""Nanoseconds; also the shortest outage that is reported."""
STALL = 100_000_000
"""Nanoseconds. A write that takes this much longer than usual has met a stall, even if it is acknowledged in the end."""
USUAL_SAMPLES = 500
_GROW = 4096


class Outage(NamedTuple):
    """From `start` to `end` no write was acknowledged, though some were due. `end` is None if it never ended.

    `refused` of them were sent and failed; the others came too late for that, or were acknowledged at its end.
    """

    start: int
    end: int | None
    refused: int

    def seconds(self, until: int) -> float:
        """Its length; an outage that never ended counts up to `until`, the end of the observation."""
        return ((self.end if self.end is not None else until) - self.start) / 1e9


class Latencies:
    """Tells stalls from the time that writes usually take, which is long with a distant server or a wait for disks."""

    def __init__(self) -> None:
        self._first: list[tuple[int, int]] = []

    def add(self, start: int, end: int) -> None:
        """A write was acknowledged."""
        if len(self._first) < USUAL_SAMPLES:
            self._first.append((start, end))

    def shortest_stall(self, fault: int) -> int:
        """STALL beyond twice the 90th percentile of the writes before the `fault`."""
        durations = sorted(end - start for start, end in self._first if end <= fault)
        usual = durations[len(durations) * 9 // 10] if durations else 0
        return 2 * usual + STALL


class WriteTimes:
    """When writes of one shard were acknowledged and refused, as one side of the network saw it. Calls may come in any order."""

    def __init__(self) -> None:
        self._base = 0
        self._first: array[int] = array("q")
        self._last: array[int] = array("q")
        self._refused: list[tuple[int, int, bool]] = []
        self.acknowledged = 0
        self.latest = 0

    def acknowledge(self, end: int) -> None:
        """A write was acknowledged at `end`."""
        self.acknowledged += 1
        self.latest = max(self.latest, end)
        bucket = end // BUCKET - self._base
        if not 0 <= bucket < len(self._first):
            bucket = self._make_room(bucket)
        first = self._first[bucket]
        if first < 0:
            self._first[bucket] = self._last[bucket] = end
        elif end < first:
            self._first[bucket] = end
        elif end > self._last[bucket]:
            self._last[bucket] = end

    def _make_room(self, bucket: int) -> int:
        empty = array("q", [-1])
        if not self._first:
            self._base += bucket - _GROW // 4
            bucket = _GROW // 4
        elif bucket < 0:
            extra = -bucket + _GROW
            self._first, self._last = empty * extra + self._first, empty * extra + self._last
            self._base -= extra
            bucket += extra
        if bucket >= len(self._first):
            extra = bucket - len(self._first) + _GROW
            self._first.extend(empty * extra)
            self._last.extend(empty * extra)
        return bucket

    def refuse(self, start: int, end: int, sent: bool = True) -> None:
        """A write that was tried from `start` to `end` was not acknowledged; or not even sent, because its client was late."""
        self.latest = max(self.latest, end)
        self._refused.append((start, end, sent))

    def gaps(self, shortest: int = BUCKET) -> Iterator[tuple[int, int]]:
        """Neighbouring acknowledgements that are at least `shortest` (and at least BUCKET) nanoseconds apart."""
        shortest = max(shortest, BUCKET)
        before = -1
        for first, last in zip(self._first, self._last, strict=True):
            if first >= 0:
                if before >= 0 and first - before >= shortest:
                    yield before, first
                before = last

    def longest_gap(self, start: int, end: int) -> int:
        """The longest time without an acknowledged write, whether or not one was tried, of the gaps that touch `start`..`end`.

        Before the first acknowledgement time counts from `start`, after the last one up to `end`.
        """
        span = self.span()
        if span is None:
            return max(0, end - start)
        inner = (high - low for low, high in self.gaps() if high > start and low < end)
        return max(0, span[0] - start, end - span[1], *inner)

    def span(self) -> tuple[int, int] | None:
        """First and last acknowledgement."""
        first = next((value for value in self._first if value >= 0), None)
        last = next((value for value in reversed(self._last) if value >= 0), None)
        return None if first is None or last is None else (first, last)

    def outages(self) -> tuple[Outage, ...]:
        """Every period of at least BUCKET without an acknowledged write in which at least one write was refused.

        It starts with the first refused write, but not before the last acknowledgement, and ends with the next acknowledgement. A
        refused write that touches several such periods counts for the longest: what a slow client still waits for after the shard
        is back is no further outage.
        """
        if not self._refused:
            return ()
        span = self.span()
        if span is None:
            return self._never_ended(min(start for start, _, _ in self._refused), sum(sent for _, _, sent in self._refused))
        gaps = list(self.gaps())
        earliest = min(start for start, _, _ in self._refused)
        if earliest < span[0]:
            gaps.insert(0, (earliest, span[0]))
        gaps.append((span[1], self.latest + 1))
        lows, highs = [low for low, _ in gaps], [high for _, high in gaps]
        refused_in: dict[int, tuple[int, int]] = {}
        for start, end, sent in self._refused:
            touched = range(bisect_right(highs, start), bisect_left(lows, end))
            if touched:
                longest = max(touched, key=lambda number: highs[number] - lows[number])
                first_start, count = refused_in.get(longest, (start, 0))
                refused_in[longest] = (min(first_start, start), count + sent)
        outages: list[Outage] = []
        for number, (first_start, count) in sorted(refused_in.items()):
            low, high = gaps[number]
            start = max(low, first_start)
            if number == len(gaps) - 1:
                outages += self._never_ended(start, count)
            elif high > start:
                outages.append(Outage(start, high, count))
        return tuple(outages)

    def stalls(self, slow_writes: Iterable[tuple[int, int]], shortest: int) -> tuple[Outage, ...]:
        """Every period of at least `shortest` in which one of the `slow_writes` waited, and no write was acknowledged."""
        gaps = list(self.gaps(shortest))
        highs = [high for _, high in gaps]
        start_by_end: dict[int, int] = {}
        for start, end in slow_writes:
            for low, high in gaps[bisect_right(highs, start) : bisect_right(highs, end)]:
                start_by_end[high] = min(max(low, start), start_by_end.get(high, high))
        return tuple(Outage(start, end, 0) for end, start in sorted(start_by_end.items()) if end - start >= shortest)

    def _never_ended(self, start: int, refused: int) -> tuple[Outage, ...]:
        return (Outage(start, None, refused),) if self.latest - start >= BUCKET else ()
