"""The events that `pulumi up --json` and `pulumi destroy --json` print, one per line.

Their debug messages hold the stack's passwords in clear text: never show, log or store an event as a whole.
"""

import json
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from tempfile import TemporaryFile
from typing import IO, Any

Event = Mapping[str, Any]

POLL_SECONDS = 0.1
READ_BYTES = 1024**2


def event_file() -> IO[str]:
    """A file for Pulumi's output; on Linux it is in memory only.

    Not a pipe: an update goes on when this process is killed, and its next line would end it.
    """
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("pulumi-events"), "w+", encoding="utf-8", errors="replace")
    return TemporaryFile("w+", encoding="utf-8", errors="replace")


def parse_event(line: str) -> Event | None:
    """None for a line that is not an event."""
    try:
        event = json.loads(line) if line.startswith("{") else None
    except ValueError:
        return None
    return event if isinstance(event, dict) else None


@contextmanager
def followed(on_line: Callable[[str], None]) -> Iterator[IO[str]]:
    """An `event_file` whose lines are passed on as they are written, all of them before the block ends."""
    has_ended = threading.Event()
    with event_file() as file, ThreadPoolExecutor(1) as pool:
        reader = pool.submit(_follow, file.fileno(), on_line, has_ended)
        try:
            yield file
        finally:
            has_ended.set()
        reader.result()


def _follow(descriptor: int, on_line: Callable[[str], None], has_ended: threading.Event) -> None:
    offset, unfinished, is_last = 0, b"", False
    while not is_last:
        is_last = has_ended.wait(POLL_SECONDS)
        while chunk := os.pread(descriptor, READ_BYTES, offset):  # `read` would move the writer's position, too
            offset += len(chunk)
            *lines, unfinished = (unfinished + chunk).split(b"\n")
            for line in lines:
                on_line(line.decode(errors="replace"))
    if unfinished:
        on_line(unfinished.decode(errors="replace"))
