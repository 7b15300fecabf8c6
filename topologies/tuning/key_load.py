"""Which keys a node worked on, where the server can track that (HOTKEYS, since Redis 8.6). Only `admin` may ask for it."""

import math
from typing import Any

from topologies.errors import ToolkitError
from topologies.servers.key_connection import KeyLink
from topologies.tuning.samples import KeyWork

KEPT = 5
SPARE_SECONDS = 10
"""Tracking ends by itself so much later, should this process be killed."""


def start_tracking(link: KeyLink, seconds: float) -> bool:
    """Returns False when the server cannot track keys, or does so for somebody else."""
    try:
        link.ask("HOTKEYS", "START", "METRICS", 1, "CPU", "COUNT", KEPT, "DURATION", math.ceil(seconds) + SPARE_SECONDS)
    except ToolkitError:
        return False
    return True


def finish_tracking(link: KeyLink) -> tuple[KeyWork, ...] | None:
    """The keys that took most time, first the busiest; None when the node is gone or has restarted."""
    try:
        _, reply, _ = link.raw([("HOTKEYS", "STOP"), ("HOTKEYS", "GET"), ("HOTKEYS", "RESET")])
    except ToolkitError:
        return None
    return busiest_keys(reply[0]) if isinstance(reply, list) and reply else None


def busiest_keys(result: list[Any]) -> tuple[KeyWork, ...]:
    """Read a result of HOTKEYS GET. Pure."""
    flat = dict(zip(result[::2], result[1::2], strict=True)).get(b"by-cpu-time-us", [])
    return tuple(KeyWork(name, microseconds / 1e6) for name, microseconds in zip(flat[::2], flat[1::2], strict=True))
