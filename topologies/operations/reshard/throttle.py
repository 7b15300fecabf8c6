"""Limits a reshard's impact on clients: burst length, share of a node's time, and bytes per second.

A burst of MIGRATE commands blocks the source. Bursts are sized to the limit by an estimate, which measured durations correct. A
node sends and receives one burst at a time, plus those in flight on a high-latency link.

A PING to each node every few milliseconds measures client latency. Sources pause between bursts while it exceeds both twice the
limit and twice the latency before the move; pausing does not help against unrelated load.
"""

import sys
import threading
from collections import deque
from collections.abc import Collection, Iterable
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace

from topologies.errors import ToolkitError
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.key_connection import KeyLink
from topologies.stack.inventory import Access
from topologies.util import real_time as time

EXCHANGE_SECONDS = 0.0002
"""This process's overhead per round trip."""
PING_SECONDS = 0.01
WINDOW = 64
"""Number of latency samples in the sliding window."""
JUDGED_PART = 0.9
"""The quantile of a window that must be within the limit."""
LEAST_SHARE = 0.4
USUAL_PINGS = 10
USUAL_PAUSE_SECONDS = 0.002
SWITCH_SECONDS = 0.0005
"""Thread switch interval while measuring. Python's default of 5 ms would dominate the measured latency."""


@dataclass(frozen=True)
class Limits:
    """`stall_seconds`: how long a node may be busy with moving before it serves clients again; a single key may take longer.

    `bytes_per_second`: the most that one node gives or takes, in bytes of memory; None for no limit.
    `insists_on_keys`: move key by key even without a rate, for example so that `stall_seconds` applies.
    """

    stall_seconds: float = 0.002
    bytes_per_second: float | None = None
    insists_on_keys: bool = False

    @property
    def needs_key_by_key(self) -> bool:
        """The servers' own migration of whole slots obeys no limit."""
        return self.insists_on_keys or self.bytes_per_second is not None

    def of_source(self, source: str, moves: Collection[Move]) -> "Limits":
        """The limits of one source. Sources that send to the same target share its rate."""
        targets = {move.target for move in moves if move.source == source}
        senders = max((len({move.source for move in moves if move.target == target}) for target in targets), default=1)
        return replace(self, bytes_per_second=self.bytes_per_second / senders) if self.bytes_per_second else self

    def bursts_in_flight(self, round_trip_seconds: float) -> int:
        """How many bursts may be in flight: one, plus as many as fit in the round-trip time.

        A server sends replies only after all commands that have arrived, so a client would wait for every burst in its queue.
        """
        return 1 + int(round_trip_seconds / self.stall_seconds)


class SourceThrottle:
    """Limits the bursts of one source, across threads. A thread holds `turn` while the source runs its request."""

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
        """The maximum estimated duration of the next burst."""
        return self._limits.stall_seconds / self._correction

    def pause(self, now: float) -> float:
        """Seconds until the next burst may begin."""
        with self._mutex:
            return max(0.0, self._next_start - now)

    def record(self, estimated_seconds: float, began: float, ended: float, moved_bytes: int, share: float) -> float:
        """Record a burst, and return how long it blocked the source, excluding time queued behind the previous one.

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
    """The factor to adjust the estimate by after a burst took `ratio` times as long as predicted.

    It converges where two of three bursts are within the estimate. An outlier changes little: it is usually due to the scheduler
    or the disk, and smaller bursts would not help.
    """
    return 0.95 if ratio <= 1 else min(1.5, max(1.1, ratio / 2))


class ClientWaits:
    """Tracks client latency, and derives `share`, the fraction of its time that a source may spend moving keys."""

    def __init__(self, limits: Limits) -> None:
        self._limit = 2 * limits.stall_seconds
        self._waits: deque[float] = deque(maxlen=WINDOW)
        self._new = 0
        self.share = 1.0

    def set_usual(self, seconds: float) -> None:
        """Raise the limit to at least twice `seconds`, the 90th-percentile latency before the move."""
        self._limit = max(self._limit, 2 * seconds)

    def record(self, seconds: float) -> None:
        """Record a latency sample, and periodically adjust `share`."""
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
    """The 90th percentile of `waits`; 0 if there are none."""
    return sorted(waits)[int(len(waits) * JUDGED_PART)] if waits else 0.0


def usual_waits(access: Access, nodes: Collection[str]) -> dict[str, list[float]]:
    """Sample each node's PING latency in seconds. Unreachable nodes are skipped; the mover reports them."""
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
    """Sample the PING latency of `nodes` until `stop` is set."""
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
