"""The part of the `time` module that a sandbox uses, unaffected by freezegun and time-machine.

A sandbox runs inside a user's test process, which may fake the clock, while its servers use real time. With a fake clock,
certificates would seem invalid and deadlines would expire at once or never. The test's own clock is not changed.
"""

import sys
import time as standard
from time import sleep

__all__ = ["monotonic", "perf_counter", "sleep", "time"]

_MONOTONIC = getattr(standard, "CLOCK_UPTIME_RAW", standard.CLOCK_MONOTONIC)
"""The clock behind `time.monotonic`, on macOS and on Linux."""


def monotonic() -> float:
    return standard.clock_gettime(_MONOTONIC)


perf_counter = monotonic


def time() -> float:
    """The Unix time. freezegun leaves `clock_gettime` alone, but time-machine replaces it for this clock."""
    escape_hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    if escape_hatch and escape_hatch.is_travelling():
        return float(escape_hatch.time.time())
    return standard.clock_gettime(standard.CLOCK_REALTIME)
