"""Which keys a node worked on, where the server can track that (HOTKEYS, since Redis 8.6). Only `admin` may ask for it."""

import math
import threading
from collections.abc import Sequence
from typing import Any

from topologies.errors import ToolkitError
from topologies.servers.key_connection import KeyLink
from topologies.tuning.samples import KeyWork

KEPT = 16
SPARE_SECONDS = 10
"""Tracking ends by itself so much later, should this process be killed."""
LEAST_PER_HALF = 0.1


class KeyTracking:
    """Tracks the keys of one node for `seconds`, and looks at them once halfway. It needs the link for itself."""

    def __init__(self, link: KeyLink, seconds: float) -> None:
        self._link, self._seconds = link, seconds
        self._halfway: tuple[KeyWork, ...] | None = None
        self._timer = threading.Timer(seconds / 2, self._look_halfway)
        self._timer.daemon = True

    def start(self) -> bool:
        """Returns False when the server cannot track keys, or does so for somebody else."""
        duration = math.ceil(self._seconds) + SPARE_SECONDS
        try:
            self._link.ask("HOTKEYS", "START", "METRICS", 1, "CPU", "COUNT", KEPT, "DURATION", duration)
        except ToolkitError:
            return False
        self._timer.start()
        return True

    def finish(self) -> tuple[KeyWork, ...] | None:
        """The keys that took most time in both halves, first the busiest; None when the node is gone or has restarted."""
        self._timer.join()
        try:
            _, reply, _ = self._link.raw([("HOTKEYS", "STOP"), ("HOTKEYS", "GET"), ("HOTKEYS", "RESET")])
        except ToolkitError:
            return None
        whole = _keys_of(reply)
        return None if whole is None or self._halfway is None else busy_in_both_halves(self._halfway, whole)

    def _look_halfway(self) -> None:
        try:
            (reply,) = self._link.raw([("HOTKEYS", "GET")])
        except ToolkitError:
            return  # `finish` reports that nothing was measured
        self._halfway = _keys_of(reply)


def _keys_of(reply: object) -> tuple[KeyWork, ...] | None:
    return busiest_keys(reply[0]) if isinstance(reply, list) and reply else None


def busiest_keys(result: list[Any]) -> tuple[KeyWork, ...]:
    """Read a result of HOTKEYS GET. Pure."""
    flat = dict(zip(result[::2], result[1::2], strict=True)).get(b"by-cpu-time-us", [])
    return tuple(KeyWork(name, microseconds / 1e6) for name, microseconds in zip(flat[::2], flat[1::2], strict=True))


def busy_in_both_halves(halfway: Sequence[KeyWork], whole: Sequence[KeyWork]) -> tuple[KeyWork, ...]:
    """Leave out keys whose time was all spent in one half. Pure.

    The server times commands by the clock. So if it loses its CPU once, that can outweigh thousands of fast commands.
    """
    first = {key.name: key.seconds for key in halfway}
    return tuple(
        key for key in whole if LEAST_PER_HALF * key.seconds <= first.get(key.name, 0.0) <= (1 - LEAST_PER_HALF) * key.seconds
    )
