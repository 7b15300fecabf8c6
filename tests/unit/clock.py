"""A clock for unit tests that moves only when the code under test waits, so no result depends on the machine's speed."""


class FakeClock:
    """Stands in for the `time` module. Each reading takes `tick` seconds."""

    def __init__(self, tick: float = 0.0) -> None:
        self._nanoseconds = 0
        self._tick = tick

    def sleep(self, seconds: float) -> None:
        self._nanoseconds += round(seconds * 1e9)

    def monotonic_ns(self) -> int:
        self.sleep(self._tick)
        return self._nanoseconds

    def monotonic(self) -> float:
        return self.monotonic_ns() / 1e9

    perf_counter = monotonic


class StopAfter:
    """Stands in for a `threading.Event` that is set after `seconds` of a fake clock."""

    def __init__(self, clock: FakeClock, seconds: float) -> None:
        self._clock = clock
        self._end = clock.monotonic() + seconds

    def is_set(self) -> bool:
        return self._clock.monotonic() >= self._end

    def wait(self, seconds: float) -> bool:
        self._clock.sleep(seconds)
        return self.is_set()
