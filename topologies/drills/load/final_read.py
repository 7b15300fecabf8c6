"""The final read: what the stack holds of every lane, chunk by chunk."""

import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from topologies.drills.events import CHUNK, FinalRead
from topologies.drills.load import connections
from topologies.drills.load.client_thread import content_of, key_of
from topologies.drills.load.process_settings import ClientSettings, LaneSettings
from topologies.drills.load.requests import error_name, last_request
from topologies.util.waiting import Deadline

TIMEOUT_SECONDS = 2.0
PAUSE_SECONDS = 0.1
MAX_WRONG = 20
"""How many entries with wrong content are recorded per chunk."""


def _patient(settings: ClientSettings) -> ClientSettings:
    return replace(settings, connect_timeout=TIMEOUT_SECONDS, request_timeout=TIMEOUT_SECONDS)


def read_lane(settings: ClientSettings, lane: LaneSettings, last_value: int, origin: int, seconds: float) -> Iterator[FinalRead]:
    """Read the values 1 to `last_value` of a lane. Chunks that cannot be read within `seconds` come with an error."""
    deadline = Deadline(f"the final read of lane {lane.lane}", seconds, PAUSE_SECONDS)
    client: connections.Client | None = None
    for first in range(0, last_value + 1, CHUNK):
        last = min(first + CHUNK - 1, last_value)
        while True:
            last_request().begin()
            try:
                if client is None:
                    client = connections.connect(_patient(settings))
                entries = client.execute_command("XRANGE", key_of(settings, lane, first), first, last)
            except Exception as error:
                client = None
                if not deadline.pause(error_name(error)):
                    now = time.monotonic_ns() - origin
                    yield FinalRead(now, lane.lane, max(first, 1), last, (), (), None, error_name(error))
                    break
            else:
                address = last_request().address
                node = next((node.name for node in settings.nodes if (node.host, node.port) == address), None)
                yield compare_chunk(entries, settings, lane.lane, first, last, time.monotonic_ns() - origin, node)
                break


def compare_chunk(
    entries: Any, settings: ClientSettings, lane: int, first: int, last: int, at: int, node: str | None
) -> FinalRead:
    """Compare the entries of one chunk with what its writes store. Unknown ids and wrong content are recorded as wrong."""
    present: list[list[int]] = []
    wrong: list[tuple[int, str]] = []
    for entry in entries or ():
        number, sequence, fields = _parse(entry)
        expected = ["v", content_of(settings.run, lane, number, settings.payload_bytes)]
        if sequence != "0" or not first <= number <= last or fields != expected:
            if len(wrong) < MAX_WRONG:
                wrong.append((number, " ".join(fields)[:100]))
        elif present and present[-1][1] == number - 1:
            present[-1][1] = number
        else:
            present.append([number, number])
    ranges = tuple((low, high) for low, high in present)
    return FinalRead(at, lane, max(first, 1), last, ranges, tuple(wrong), node, None)


def count_missing(acknowledged_runs: Iterable[Sequence[int]], final_reads: Iterable[FinalRead]) -> int:
    """How many acknowledged values of a lane these reads have not found. Each run is a first and a last value. Pure."""
    missing = {value for first, last in acknowledged_runs for value in range(first, last + 1)}
    for final_read in final_reads:
        for first, last in final_read.present:
            missing.difference_update(range(first, last + 1))
    return len(missing)


def without_evictable(reads_of_stream: Iterable[FinalRead]) -> Iterator[FinalRead]:
    """Take those values out of the reads whose absence an eviction could explain, so that they count as unread.

    An eviction removes a whole stream, and the next write creates it again. So it explains only a gap at the beginning.
    """
    has_begun = False
    for final_read in reads_of_stream:
        if has_begun or final_read.error is not None:
            yield final_read
        elif final_read.present:
            has_begun = True
            yield final_read._replace(first=final_read.present[0][0])
        else:
            yield final_read._replace(first=final_read.last + 1)


def _parse(entry: Any) -> tuple[int, str, list[str]]:
    """Both parts of the id, and the fields, which redis-py may have parsed into a mapping."""
    entry_id, fields = entry[0], entry[1]
    text = entry_id.decode() if isinstance(entry_id, bytes) else str(entry_id)
    number, _, sequence = text.partition("-")
    flat = [item for pair in fields.items() for item in pair] if isinstance(fields, dict) else list(fields or ())
    return int(number), sequence, [item.decode(errors="replace") if isinstance(item, bytes) else str(item) for item in flat]


def remove_lane(settings: ClientSettings, lane: LaneSettings, last_value: int) -> int:
    """Remove what a lane wrote; returns how many of its keys are left because nobody answered."""
    left = 0
    client: connections.Client | None = None
    for key in {key_of(settings, lane, first) for first in range(0, last_value + 1, CHUNK)}:
        try:
            if client is None:
                client = connections.connect(_patient(settings))
            client.execute_command("UNLINK", key)
        except Exception:
            client = None
            left += 1
    return left
