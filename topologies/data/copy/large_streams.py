"""Copies a large stream entry by entry, then what else it has: groups, consumers, pending entries and counters.

The server writes a stream in the same way into an append-only file (rewriteStreamObject in aof.c). Only pending entries that were
deleted from the stream get lost there: XCLAIM wants the entry. So those are added, claimed, and deleted again.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from topologies.errors import Undetermined
from topologies.servers.server_connection import BinaryConnection

PENDING_AT_ONCE = 1000
CLOCK_TRIES = 200

Write = Callable[..., None]
"""Sends commands to the target; raises when it refuses one."""


@dataclass(frozen=True)
class PendingEntry:
    """An entry that a consumer has read and not acknowledged; `delivered_ms` is Unix time."""

    id: bytes
    consumer: bytes
    delivered_ms: int
    deliveries: int


def copy_stream(session: BinaryConnection, write: Write, key: bytes, entries_per_part: int) -> None:
    """Write a stream to its target, where there is no such key."""
    stream = _fields(session.ask("XINFO", "STREAM", key))
    groups = [_fields(flat) for flat in session.ask("XINFO", "GROUPS", key)]
    deleted = sorted({one for group in groups for one in _deleted(session, key, group[b"name"])}, key=_order)
    _copy_entries(session, write, key, entries_per_part, deleted)
    for group in groups:
        name = group[b"name"]
        read = group.get(b"entries-read")
        counter = () if read is None else ("ENTRIESREAD", read)
        write(("XGROUP", "CREATE", key, name, group[b"last-delivered-id"], *counter))
        for consumer in session.ask("XINFO", "CONSUMERS", key, name):
            write(("XGROUP", "CREATECONSUMER", key, name, _fields(consumer)[b"name"]))
        for part in _pending(session, key, name):
            write(*(_claim(key, name, one) for one in part))
    if stream[b"max-deleted-entry-id"] == b"0-0":  # it was only trimmed: XDEL would leave a trace, which nothing can remove
        write(("XTRIM", key, "MAXLEN", stream[b"length"]))
    else:
        for start in range(0, len(deleted), PENDING_AT_ONCE):
            write(("XDEL", key, *deleted[start : start + PENDING_AT_ONCE]))
    counters = ("ENTRIESADDED", stream[b"entries-added"], "MAXDELETEDID", stream[b"max-deleted-entry-id"])
    write(("XSETID", key, stream[b"last-generated-id"], *counters))


def _copy_entries(session: BinaryConnection, write: Write, key: bytes, count: int, deleted: list[bytes]) -> None:
    """All entries in their order, with substitutes for those that were `deleted`."""
    position, done = b"-", 0
    while found := session.ask("XRANGE", key, position, "+", "COUNT", count):
        upto = bisect_right(deleted, _order(found[-1][0]), key=_order) if len(found) == count else len(deleted)
        entries: list[Any] = [*found, *([one, [b"", b""]] for one in deleted[done:upto])]
        write(*(("XADD", key, name, *words) for name, words in sorted(entries, key=lambda one: _order(one[0]))))
        position, done = b"(" + found[-1][0], upto
    for start in range(done, len(deleted), PENDING_AT_ONCE):
        write(*(("XADD", key, one, b"", b"") for one in deleted[start : start + PENDING_AT_ONCE]))


def _deleted(session: BinaryConnection, key: bytes, group: bytes) -> Iterator[bytes]:
    """Ids that are pending and not in the stream any more."""
    for part in _pending(session, key, group):
        for one in part:
            session.send("XRANGE", key, one.id, one.id)
        present = [session.receive() for _ in part]
        yield from (one.id for one, found in zip(part, present, strict=True) if not found)


def _pending(session: BinaryConnection, key: bytes, group: bytes) -> Iterator[list[PendingEntry]]:
    position = b"-"
    while rows := _pending_rows(session, key, group, position):
        yield rows
        position = b"(" + rows[-1].id


def _pending_rows(session: BinaryConnection, key: bytes, group: bytes, position: bytes) -> list[PendingEntry]:
    """XPENDING tells how long ago an entry was delivered; the moment follows when the clock stood still meanwhile."""
    for _ in range(CLOCK_TRIES):
        before, rows, after = session.ask_all([("TIME",), ("XPENDING", key, group, position, "+", PENDING_AT_ONCE), ("TIME",)])
        now = _milliseconds(before)
        if now == _milliseconds(after):
            return [PendingEntry(name, consumer, now - idle, count) for name, consumer, idle, count in rows]
    raise Undetermined(f"the clock moved during each of {CLOCK_TRIES} readings of the pending entries of {key!r}")


def _claim(key: bytes, group: bytes, one: PendingEntry) -> tuple[str | bytes | int, ...]:
    times = ("TIME", one.delivered_ms, "RETRYCOUNT", one.deliveries)
    return ("XCLAIM", key, group, one.consumer, 0, one.id, *times, "FORCE", "JUSTID")


def _milliseconds(time: list[bytes]) -> int:
    return int(time[0]) * 1000 + int(time[1]) // 1000


def _order(name: bytes) -> tuple[int, int]:
    """Ids sort by their numbers."""
    moment, _, number = name.partition(b"-")
    return int(moment), int(number)


def _fields(flat: Any) -> dict[bytes, Any]:
    return dict(zip(flat[::2], flat[1::2], strict=True))
