"""The ledger: what became of every single write, and which ones count as lost.

It takes one byte per write, so ten million writes take ten megabytes.

A lane numbers its writes 1, 2, 3, …; the byte at that position says how the attempt ended and whether the final read returned it.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from topologies.drills.events import FinalRead, Operation, Record, Reserve
from topologies.drills.judge.checker import SinglePassChecker
from topologies.drills.judge.verdict import EXAMPLES

NOT_ATTEMPTED, FAIL, INFO, OK = 0, 1, 2, 3
ATTEMPT = 3
"""Mask for how the attempt ended."""
PRESENT = 4
"""The final read returned the write."""
READ = 8
"""A read during the drill returned it."""
COVERED = 16
"""The final read covered it, whether or not it was there."""

_OUTCOMES = {"fail": FAIL, "info": INFO, "ok": OK}
_SET_FLAG = {flag: bytes(byte | flag for byte in range(256)) for flag in (PRESENT, COVERED)}
"""Tables for `bytes.translate`, which sets a flag on a thousand writes in one step."""


class Fate(NamedTuple):
    """One byte of the ledger, decoded."""

    attempt: int
    is_present: bool
    was_read: bool
    is_covered: bool

    @classmethod
    def of(cls, byte: int) -> "Fate":
        return cls(
            attempt=byte & ATTEMPT,
            is_present=bool(byte & PRESENT),
            was_read=bool(byte & READ),
            is_covered=bool(byte & COVERED),
        )

    @property
    def is_lost(self) -> bool:
        """Whether the write was acknowledged, and the final read covered it but did not return it."""
        return self.attempt == OK and self.is_covered and not self.is_present

    @property
    def phantom(self) -> str | None:
        """Why the value should not have been seen, or None."""
        if self.attempt == FAIL:
            reason = "certainly failed"
        elif self.attempt == NOT_ATTEMPTED:
            reason = "never attempted"
        else:
            return None
        if self.is_present:
            return f"{reason}, seen in the final read"
        if self.was_read:
            return f"{reason}, seen by a read"
        return None


_FATES = tuple(Fate.of(byte) for byte in range(256))


@dataclass
class WriteCounts:
    """Counts over all lanes. Every acknowledged write is in exactly one of `kept`, `lost` and `unread`."""

    acknowledged: int = 0
    refused: int = 0
    unknown: int = 0
    kept: int = 0
    lost: int = 0
    unread: int = 0
    unknown_kept: int = 0
    refused_but_present: int = 0
    never_attempted_but_present: int = 0
    unrecorded_but_present: int = 0  # but reserved: attempted, if the end of the history is missing
    read_but_refused: int = 0
    read_but_never_attempted: int = 0
    wrong_content: int = 0
    recorded_twice: int = 0

    def add(self, fate: Fate, count: int) -> None:
        """Count `count` writes with the same fate."""
        if fate.attempt == OK:
            self.acknowledged += count
            if fate.is_present:
                self.kept += count
            elif fate.is_lost:
                self.lost += count
            else:
                self.unread += count
        elif fate.attempt == INFO:
            self.unknown += count
            if fate.is_present:
                self.unknown_kept += count
        elif fate.attempt == FAIL:
            self.refused += count
            if fate.is_present:
                self.refused_but_present += count
        if fate.was_read:
            self.add_reads(fate.attempt, count)

    def add_reads(self, attempt: int, count: int) -> None:
        """Count values that a read returned during the drill, and whose write ended with `attempt`."""
        if attempt == FAIL:
            self.read_but_refused += count
        elif attempt == NOT_ATTEMPTED:
            self.read_but_never_attempted += count


class _Lane:
    """The writes of one lane."""

    def __init__(self) -> None:
        self.writes = bytearray(1)
        """The byte of each write, at its number. No write has the number 0."""
        self.reserved = 0
        self.present_outside: list[int] = []
        """Values that the final read returned, but that lie outside the recorded attempts."""

    @property
    def last_attempt(self) -> int:
        return len(self.writes) - 1

    def fate_of(self, value: int) -> Fate:
        if 1 <= value <= self.last_attempt:
            return _FATES[self.writes[value]]
        return _FATES[NOT_ATTEMPTED]

    def distinct_bytes(self) -> set[int]:
        """There are only a few, so work that is done once for each stays small."""
        return set(self.writes[1:])

    def count_of(self, byte: int) -> int:
        return self.writes.count(byte, 1)

    def values_with(self, byte: int) -> Iterator[int]:
        value = self.writes.find(byte, 1)
        while value != -1:
            yield value
            value = self.writes.find(byte, value + 1)

    def apply(self, final_read: FinalRead) -> None:
        self._set_flag(COVERED, final_read.first, final_read.last)
        for first, last in final_read.present:
            self._set_flag(PRESENT, first, last)
            if first < 1 or last > self.last_attempt:
                self._note_outside(first, last)

    def _set_flag(self, flag: int, first: int, last: int) -> None:
        first = max(first, 1)
        last = min(last, self.last_attempt)
        if first <= last:
            self.writes[first : last + 1] = self.writes[first : last + 1].translate(_SET_FLAG[flag])

    def _note_outside(self, first: int, last: int) -> None:
        for value in range(first, last + 1):
            if not 1 <= value <= self.last_attempt:
                self.present_outside.append(value)

    def unrecorded_values(self) -> Iterator[int]:
        """Values that are present although no attempt was recorded."""
        for byte in self.distinct_bytes():
            fate = _FATES[byte]
            if fate.is_present and fate.attempt == NOT_ATTEMPTED:
                yield from self.values_with(byte)
        yield from self.present_outside


class WriteLedger(SinglePassChecker):
    """Takes in operations, reservations and final reads."""

    def __init__(self) -> None:
        self._lanes: defaultdict[int, _Lane] = defaultdict(_Lane)
        self._final_reads: list[FinalRead] = []
        self._recorded_twice = 0
        self._early_reads: list[Operation] = []
        """Reads of a value whose write was not yet in the history."""
        self._counts: WriteCounts | None = None
        self.read_errors: list[str] = []

    def add(self, record: Record) -> None:
        if isinstance(record, Operation):
            if record.kind == "write":
                self._add_write(record)
            elif record.outcome == "ok" and record.value != 0:
                self._add_read(record)
        elif isinstance(record, Reserve):
            lane = self._lanes[record.lane]
            lane.reserved = max(lane.reserved, record.upto)
        elif isinstance(record, FinalRead):
            self._final_reads.append(record)

    def _add_write(self, write: Operation) -> None:
        writes = self._lanes[write.lane].writes
        attempt = _OUTCOMES[write.outcome]
        if write.value == len(writes):  # the next number, as nearly always
            writes.append(attempt)
            return
        if write.value > len(writes):
            missing = write.value + 1 - len(writes)
            writes.extend(bytes(missing))
        if writes[write.value] & ATTEMPT != NOT_ATTEMPTED:
            self._recorded_twice += 1
        writes[write.value] |= attempt

    def _add_read(self, read: Operation) -> None:
        lane = self._lanes[read.lane]
        if read.value <= lane.last_attempt:
            lane.writes[read.value] |= READ
        else:
            self._early_reads.append(read)

    @property
    def counts(self) -> WriteCounts:
        """The counts. The history must have been read to its end."""
        if self._counts is None:
            self._apply_final_reads()
            self._counts = self._count()
        return self._counts

    def _apply_final_reads(self) -> None:
        for final_read in self._final_reads:
            if final_read.error is None:
                self._lanes[final_read.lane].apply(final_read)
            elif len(self.read_errors) < EXAMPLES:
                where = f"lane {final_read.lane}, values {final_read.first} to {final_read.last}"
                self.read_errors.append(f"{where}: {final_read.error}")

    def _count(self) -> WriteCounts:
        counts = WriteCounts(recorded_twice=self._recorded_twice)
        for final_read in self._final_reads:
            if final_read.error is None:
                counts.wrong_content += len(final_read.wrong)
        for lane in self._lanes.values():
            for byte in lane.distinct_bytes():
                counts.add(_FATES[byte], lane.count_of(byte))
            for value in lane.unrecorded_values():
                if 1 <= value <= lane.reserved:
                    counts.unrecorded_but_present += 1
                else:
                    counts.never_attempted_but_present += 1
        for read in self._early_reads:
            fate = self._lanes[read.lane].fate_of(read.value)
            counts.add_reads(fate.attempt, 1)
        return counts

    def is_lost(self, lane: int, value: int) -> bool:
        """Whether this write was acknowledged, and the final read covered it but did not return it."""
        if lane not in self._lanes:
            return False
        return self._lanes[lane].fate_of(value).is_lost

    def phantoms(self) -> Iterator[tuple[int, int, str]]:
        """Lane, value and what is wrong with it, for every value that should not have been read."""
        for number, lane in self._lanes.items():
            for byte in lane.distinct_bytes():
                reason = _FATES[byte].phantom
                if reason is None:
                    continue
                for value in lane.values_with(byte):
                    yield number, value, reason
            for value in lane.present_outside:
                yield number, value, "never attempted, seen in the final read"
        for final_read in self._final_reads:
            for value, content in final_read.wrong:
                yield final_read.lane, value, f"holds {content!r}, which was never written there"
