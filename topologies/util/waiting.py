"""The one way to wait: for a named condition, until a deadline, with the last observation in the error.

Only the standard library is used, so it works in containers too. Unit tests replace `time` here with a `FakeClock`.
"""

import logging
from collections.abc import Callable

from topologies.errors import CheckFailed
from topologies.remedies import Advice, Message, advised, as_message
from topologies.util import real_time as time

POLL_SECONDS = 0.1

log = logging.getLogger(__name__)


class Deadline:
    """The deadline of a wait for `what`, for loops that fit neither `wait_until` nor `retry`. It starts when it is created."""

    def __init__(self, what: str, seconds: float, poll_seconds: float = POLL_SECONDS) -> None:
        self._what, self._seconds, self._poll_seconds = what, seconds, poll_seconds
        self._seen: str | None = None
        self.restart()

    def restart(self) -> None:
        """Reset the deadline, for example after progress."""
        self._started = time.monotonic()

    @property
    def elapsed(self) -> float:
        return time.monotonic() - self._started

    @property
    def left(self) -> float:
        """Seconds until the deadline, for calls that block with a timeout of their own."""
        return max(0.0, self._seconds - self.elapsed)

    def pause(self, seen: object = "") -> bool:
        """Sleep until the next poll. Returns False at once when the deadline has passed. `seen` is the last observation."""
        if str(seen) != self._seen:
            self._seen = str(seen)
            log.debug("waiting for %s", self._state)
        if not (left := self.left):
            log.info("%s", self.timeout_message)
            return False
        time.sleep(min(self._poll_seconds, left))
        return True

    @property
    def timeout_message(self) -> str:
        return f"timed out after {self._seconds:g} s waiting for {self._state}"

    @property
    def _state(self) -> str:
        return f"{self._what}: {self._seen}" if self._seen else self._what


def wait_until(
    what: str,
    missing: Callable[[], str | Message | None],
    seconds: float,
    poll_seconds: float = POLL_SECONDS,
    *,
    error: Callable[[Message], Exception] = CheckFailed,
    remedy: str | Message | Advice = "",
) -> float:
    """Poll `missing`, which describes the unmet condition, until it returns None or "". Returns the elapsed seconds.

    Raises `error` with "timed out after 30 s waiting for WHAT: LAST OBSERVATION; REMEDY".
    """
    deadline = Deadline(what, seconds, poll_seconds)
    while seen := missing():
        if not deadline.pause(seen):
            ending = (remedy,) if isinstance(remedy, Advice) else ("; ", remedy) if remedy else ()
            raise error(advised(Message.showing(deadline.timeout_message, as_message(seen).advice), *ending))
    return deadline.elapsed


def retry[T](
    what: str,
    attempt: Callable[[], T],
    seconds: float,
    poll_seconds: float = POLL_SECONDS,
    *,
    on: type[Exception] | tuple[type[Exception], ...],
) -> T:
    """Return the result of `attempt`, which is repeated while it raises `on`. After the deadline its last error is raised."""
    deadline = Deadline(what, seconds, poll_seconds)
    while True:
        try:
            return attempt()
        except on as error:
            if not deadline.pause(error):
                raise
