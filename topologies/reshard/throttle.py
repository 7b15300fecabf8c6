"""How much a move may take from clients: how long a node works in one go, how much of its time, how many bytes per second.

A source answers nobody during a burst of MIGRATE commands. Bursts are as long as the limit allows by an estimate, which is
corrected by what bursts took. A node sends one burst at a time, and receives one at a time.

A PING to each end every few milliseconds measures what clients wait. While these waits are too long, because the machines are
busy, sources pause between bursts. Too long is twice the limit, or twice the wait before the move if that is more, because
pauses do not help against other load.
"""

import sys
import threading
from collections import deque
from collections.abc import Collection, Iterable
from contextlib import ExitStack, closing
from dataclasses import dataclass

from topologies import real_time as time
from topologies.errors import ToolkitError
from topologies.servers.key_connection import KeyLink
from topologies.stack.inventory import Access

EXCHANGE_SECONDS = 0.0002
"""What an exchange with a node takes in this process."""
PING_SECONDS = 0.01
WINDOW = 64
"""Number of waits that are judged together."""
JUDGED_PART = 0.9
"""This part of the waits in a window has to be within the limit."""
LEAST_SHARE = 0.4
USUAL_PINGS = 10
USUAL_PAUSE_SECONDS = 0.002
SWITCH_SECONDS = 0.0005
"""How long a thread of this process may keep others waiting. With Python's default of 5 ms, that would be measured."""


@dataclass(frozen=True)
class Limits:
    """`stall_seconds`: how long a node may be busy with moving before it serves clients again; a single key may take longer.

    `bytes_per_second`: the most that one source sends, in bytes of memory; None for no limit.
    """

    stall_seconds: float = 0.002
    bytes_per_second: float | None = None

    def bursts_in_flight(self, round_trip_seconds: float) -> int:
        """One burst, and those that fit on the way to a distant node.

        A server sends replies only after all commands that have arrived, so a client would wait for every burst in its queue.
        """
        return 1 + int(round_trip_seconds / self.stall_seconds)


class SourceThrottle:
    """Limits the bursts of one source; shared by all threads that move its keys. `turn` is held while it works for one."""

    def __init__(self, limits: Limits, round_trip_seconds: float = 0.0) -> None:
        self.turn = threading.Semaphore(limits.bursts_in_flight(round_trip_seconds))
        self._exchange_seconds = EXCHANGE_SECONDS + round_trip_seconds
        self._limits = limits
        self._correction = 1.0
        self._mutex = threading.Lock()
        self._next_start = 0.0
        self._last_end = 0.0

    @property
    def burst_seconds(self) -> float:
        """How long a burst may be by its estimate."""
        return self._limits.stall_seconds / self._correction

    def pause(self, now: float) -> float:
        """Seconds until the next burst may begin."""
        with self._mutex:
            return max(0.0, self._next_start - now)

    def record(self, estimated_seconds: float, began: float, ended: float, moved_bytes: int, share: float) -> float:
        """Note a burst; returns for how many seconds it blocked the source, which may have been busy with the one before.

        The next burst may begin when moving takes no more than `share` of the source's time, and sends no more bytes per second
        than allowed.
        """
        with self._mutex:
            began = max(began, self._last_end - self._exchange_seconds)
            blocked = max(1e-6, ended - began - self._exchange_seconds)
            self._last_end = ended
            step = _correction_step(blocked / (estimated_seconds * self._correction))
            self._correction = min(8.0, max(0.1, self._correction * step))
            spacing = blocked / share
            if self._limits.bytes_per_second:
                spacing = max(spacing, moved_bytes / self._limits.bytes_per_second)
            self._next_start = max(self._next_start, began) + spacing
        return blocked


def _correction_step(ratio: float) -> float:
    """The factor for the estimate after a burst that took `ratio` times as long. It settles where two in three are within it.

    One very late burst changes little: mostly the scheduler or the disk has delayed it, and smaller bursts would not help.
    """
    return 0.95 if ratio <= 1 else min(1.5, max(1.1, ratio / 2))


class ClientWaits:
    """What clients wait, and `share`: the part of its time that a source may therefore spend on moving."""

    def __init__(self, limits: Limits) -> None:
        self._limit = 2 * limits.stall_seconds
        self._waits: deque[float] = deque(maxlen=WINDOW)
        self._new = 0
        self.share = 1.0

    def set_usual(self, seconds: float) -> None:
        """What a slow wait was before the move."""
        self._limit = max(self._limit, 2 * seconds)

    def record(self, seconds: float) -> None:
        """Note a wait."""
        self._waits.append(seconds)
        self._new += 1
        if self._new < WINDOW // 4:
            return
        self._new = 0
        if slow_wait(self._waits) > self._limit:
            self.share = max(LEAST_SHARE, self.share * 0.8)
        else:
            self.share = min(1.0, self.share * 1.15)


def slow_wait(waits: Collection[float]) -> float:
    """The wait that nine of ten waits do not exceed."""
    return sorted(waits)[int(len(waits) * JUDGED_PART)] if waits else 0.0


def usual_waits(access: Access, nodes: Collection[str]) -> dict[str, list[float]]:
    """The seconds that some PINGs to each node take now. A node that does not answer has none; the mover will notice it."""
    waits: dict[str, list[float]] = {name: [] for name in nodes}
    with ExitStack() as stack:
        links = _open_links(access, nodes, stack)
        for number in range(1 + USUAL_PINGS):
            for link in tuple(links):
                began = time.perf_counter()
                try:
                    link.ask("PING")
                except ToolkitError:
                    links.remove(link)
                    continue
                if number:  # the first PING opens the connection
                    waits[link.node.name].append(time.perf_counter() - began)
            time.sleep(USUAL_PAUSE_SECONDS)
    return waits


def measure_waits(access: Access, nodes: Iterable[str], waits: ClientWaits, stop: threading.Event) -> None:
    """Measure what clients of `nodes` wait until `stop` is set."""
    switch_seconds = sys.getswitchinterval()
    sys.setswitchinterval(SWITCH_SECONDS)
    try:
        with ExitStack() as stack:
            links = _open_links(access, nodes, stack)
            while not stop.is_set():
                for link in links:
                    began = time.perf_counter()
                    try:
                        link.ask("PING")
                    except ToolkitError:
                        stop.wait(1.0)
                        continue
                    waits.record(time.perf_counter() - began)
                    stop.wait(PING_SECONDS)
    finally:
        sys.setswitchinterval(switch_seconds)


def _open_links(access: Access, nodes: Iterable[str], stack: ExitStack) -> list[KeyLink]:
    return [stack.enter_context(closing(KeyLink(access, access.inventory.node(name)))) for name in sorted(nodes)]
