"""Recognizes whole data that a server cannot read because of a bug of its version. Pure.

Redis loads some of it without a word, and crashes when a client reads it. So temporary servers validate all that they load.
"""

import re
from dataclasses import dataclass

from topologies.errors import CheckFailed
from topologies.spec.server_bugs import (
    REDIS_MISREADS_LONG_VALUES,
    REFUSES_EMPTY_STREAM_NODES,
    REFUSES_LOWERED_STREAM_COUNTS,
    VALKEY_MISREADS_LONG_VALUES,
    ServerBug,
)

VALIDATION = {"sanitize-dump-payload": "yes"}
"""Parameters with which a server refuses to load what it would misread."""
FAILED_VALIDATION = "integrity check failed"
LONG_VALUE = "a value of exactly 16,378, 2,097,146 or 268,435,450 bytes that another version wrote into a stream, list or hash"
NAMED_KEY = re.compile(r"Reading key '(.{1,100}?)'$", re.MULTILINE)

Server = tuple[str, str]
"""An engine's name and exact version."""


@dataclass(frozen=True)
class LoadingBug:
    """A server with this bug logs `sign` when it meets such `data`. `cure` changes the data so that the server reads it."""

    bug: ServerBug
    sign: str
    data: str
    cure: str


LOADING_BUGS = (
    LoadingBug(REDIS_MISREADS_LONG_VALUES, FAILED_VALIDATION, LONG_VALUE, "delete that value"),
    LoadingBug(VALKEY_MISREADS_LONG_VALUES, FAILED_VALIDATION, LONG_VALUE, "delete that value"),
    LoadingBug(
        REFUSES_EMPTY_STREAM_NODES,
        "Stream listpack bad entry count",
        "a stream in which XDEL and XTRIM have left an empty node",
        "run XTRIM with MINID and the stream's first id, or an id above its last one if it is empty",
    ),
    LoadingBug(
        REFUSES_LOWERED_STREAM_COUNTS,
        "entries_read inconsistent with entries_added",
        "a stream with a group that has read more entries than XSETID says were added",
        "raise that count with XSETID and ENTRIESADDED",
    ),
)


class UnreadableEntry(CheckFailed):
    """The `reader` cannot read data that another version can."""

    def __init__(self, message: str, reader: Server) -> None:
        super().__init__(message)
        self.reader = reader


def may_misread(reader: Server, writer: Server) -> bool:
    """Whether the writer's data must be tried first, because the reader has a bug that the writer lacks."""
    return any(known.bug.affects(*reader) and not known.bug.affects(*writer) for known in LOADING_BUGS)


def shows_loading_bug(log: str) -> bool:
    return any(known.sign in log for known in LOADING_BUGS)


def unreadable_entry(reader: Server, holder: str, log: str) -> UnreadableEntry | None:
    """The error for the data of `holder`, if the log of a server or of its checker shows one of these bugs."""
    for known in LOADING_BUGS:
        if known.bug.affects(*reader) and known.sign in log:
            return UnreadableEntry(_explain(known, reader, holder, log), reader)
    return None


def _explain(known: LoadingBug, reader: Server, holder: str, log: str) -> str:
    name, version = reader
    key = NAMED_KEY.search(log)
    place = f"the key '{key[1]}'" if key else "a key"
    other_server = "use the version that wrote it"
    if known.bug.fixed_in:
        other_server += f", or an engine.image with the fix ({name} {', '.join(known.bug.fixed_in)})"
    return (
        f"{name} {version} cannot read {place} of {holder}, because that version has a bug with {known.data}. "
        f"Where the data is served, {known.cure}; or {other_server}"
    )
