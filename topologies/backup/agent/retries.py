"""How long to wait before something that failed is tried again."""

import time
from dataclasses import dataclass
from datetime import timedelta

FIRST_RETRY = timedelta(minutes=5)
LONGEST_RETRY = timedelta(hours=3)
"""For backups, their verification and their removal."""


def retry_delay(failures: int, first: timedelta, longest: timedelta) -> timedelta:
    """The delay after so many failures in a row: twice as long each time, up to `longest`."""
    return min(longest, first * (1 << min(failures - 1, 20)))


@dataclass
class Retry:
    """The failures in a row of one kind of work, in this process."""

    first: timedelta
    longest: timedelta
    failures: int = 0
    _due: float = 0.0

    @property
    def is_due(self) -> bool:
        return time.monotonic() >= self._due

    def failed(self) -> None:
        self.failures += 1
        self._due = time.monotonic() + retry_delay(self.failures, self.first, self.longest).total_seconds()

    def succeeded(self) -> None:
        self.failures, self._due = 0, 0.0
