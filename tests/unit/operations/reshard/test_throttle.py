"""How bursts are cut, how a source rests, and how both follow what was measured."""

import pytest

from topologies.operations.reshard.throttle import EXCHANGE_SECONDS, LEAST_SHARE, WINDOW, ClientWaits, Limits, SourceThrottle

LIMITS = Limits(stall_seconds=0.005)


def burst(throttle: SourceThrottle, began: float, ended: float, moved_bytes: int = 1000, share: float = 1.0) -> float:
    """A burst that keeps the source busy from `began` to `ended`."""
    return throttle.record(0.002, began, ended + EXCHANGE_SECONDS, moved_bytes, share)


def settled(slowness: float, round_trip: float = 0.0, bursts: int = 60) -> SourceThrottle:
    """A throttle after bursts that took `slowness` times their estimate."""
    throttle = SourceThrottle(LIMITS, round_trip)
    for second in range(1, bursts + 1):
        burst(throttle, second, second + 0.002 * slowness + round_trip)
    return throttle


@pytest.mark.parametrize("slowness", [0.25, 1, 4])
@pytest.mark.parametrize("round_trip", [0, 0.03])
def test_bursts_come_to_take_as_long_as_the_limit_however_far_the_node_is(slowness: float, round_trip: float) -> None:
    assert settled(slowness, round_trip).burst_seconds * slowness == pytest.approx(LIMITS.stall_seconds, rel=0.11)


def test_one_late_burst_changes_little_and_several_change_much() -> None:
    assert settled(50, bursts=1).burst_seconds > LIMITS.stall_seconds / 2
    assert settled(50, bursts=5).burst_seconds < LIMITS.stall_seconds / 7


def test_only_a_distant_node_gets_several_bursts_at_once() -> None:
    assert LIMITS.bursts_in_flight(0.0002) == 1
    assert LIMITS.bursts_in_flight(0.012) == 3


def test_a_burst_counts_from_the_end_of_the_one_before_it() -> None:
    throttle = SourceThrottle(LIMITS)
    assert burst(throttle, 0.000, 0.002) == pytest.approx(0.002)
    assert burst(throttle, 0.001, 0.004) == pytest.approx(0.002), "the source was busy with the first until 0.002"
    assert burst(throttle, 0.010, 0.013) == pytest.approx(0.003), "it was idle before"


def test_a_source_rests_for_its_share_and_for_its_rate() -> None:
    free, half, limited = SourceThrottle(LIMITS), SourceThrottle(LIMITS), SourceThrottle(Limits(bytes_per_second=10_000_000))
    burst(free, 0.0, 0.004)
    assert free.pause(0.004) == 0.0
    burst(half, 0.0, 0.004, share=0.5)
    assert half.pause(0.004) == pytest.approx(0.004)
    burst(half, 0.002, 0.008, share=0.5)
    assert half.pause(0.008) == pytest.approx(0.008), "the one that was under way meanwhile has to be paid too"
    assert half.pause(1.0) == 0.0
    burst(limited, 0.0, 0.004, moved_bytes=1_000_000, share=0.5)
    assert limited.pause(0.004) == pytest.approx(0.096)
    burst(limited, 0.1, 0.104, moved_bytes=1000, share=0.5)
    assert limited.pause(0.104) == pytest.approx(0.004), "the rate is kept already"


def test_moving_takes_less_of_the_time_while_clients_wait_and_all_of_it_when_they_do_not() -> None:
    waits = ClientWaits(LIMITS)
    for _ in range(WINDOW):
        waits.record(0.001)
    assert waits.share == 1.0
    for _ in range(WINDOW):
        waits.record(0.02)
    assert waits.share < 0.75
    for _ in range(100 * WINDOW):
        waits.record(0.02)
    assert waits.share == LEAST_SHARE, "a busy machine makes moves slow, it does not stop them"
    for _ in range(100 * WINDOW):
        waits.record(0.001)
    assert waits.share == 1.0


def test_waits_that_are_usual_on_that_machine_are_no_reason_to_slow_down() -> None:
    waits = ClientWaits(LIMITS)
    waits.set_usual(0.02)
    for _ in range(10 * WINDOW):
        waits.record(0.03)
    assert waits.share == 1.0
    for _ in range(WINDOW):
        waits.record(0.05)
    assert waits.share < 1.0


def test_a_few_long_waits_are_no_reason_to_slow_down() -> None:
    waits = ClientWaits(LIMITS)
    for number in range(20 * WINDOW):
        waits.record(0.05 if number % 20 == 0 else 0.001)
    assert waits.share == 1.0
