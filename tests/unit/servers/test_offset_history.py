"""Lag is the time since the primary has left a replica's offset."""

from topologies.servers.offset_history import MOST_SAMPLES, OffsetHistory


def history_of(*offsets):
    """One sample each second, from 0 on."""
    history = OffsetHistory()
    for second, offset in enumerate(offsets):
        history.note(offset, second)
    return history


def test_a_replica_is_as_far_behind_as_its_oldest_missing_write():
    history = history_of(100, 200, 300, 400)
    assert [history.lag_seconds(offset, now=110) for offset in (50, 100, 299, 300, 400, 500)] == [110, 109, 108, 107, 0, 0]


def test_the_idle_time_before_a_write_is_no_lag():
    assert history_of(*[100] * 60, 200).lag_seconds(100, now=61) == 1


def test_offsets_from_before_a_restart_do_not_count():
    assert history_of(5000, 6000, 10).lag_seconds(10, now=60) == 0


def test_a_long_history_is_bounded_and_never_overstates():
    seconds = 10 * MOST_SAMPLES
    history = history_of(*range(1, seconds + 1))
    assert len(history._offsets) <= MOST_SAMPLES
    assert history.lag_seconds(0, now=seconds) == seconds
    assert all(history.lag_seconds(offset, now=seconds) <= seconds - offset for offset in range(0, seconds, 97))
    assert history.lag_seconds(seconds - 20, now=seconds) >= 18
