"""The rate at which snapshots are read: even, shared by all shards, and never made good for in a burst."""

import subprocess
import sys

import pytest

from topologies.backup.job import resource_limits
from topologies.backup.job.resource_limits import CATCH_UP_SECONDS, LEAST_BYTES, PORTION_SECONDS, RateLimit
from topologies.util.byte_sizes import MIB


class Clock:
    """A clock that only moves when somebody sleeps, or works."""

    def __init__(self) -> None:
        self.now = 100.0

    def read(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds


@pytest.fixture
def clock() -> Clock:
    return Clock()


def rate_limit(clock: Clock, rate: int = 40 * MIB) -> RateLimit:
    return RateLimit(rate, clock.read, clock.sleep)


def test_a_reader_takes_as_long_as_the_rate_says(clock: Clock) -> None:
    kept = rate_limit(clock)
    for _ in range(1000):
        kept.took(kept.portion_bytes)
    seconds = 1000 * kept.portion_bytes / kept.bytes_per_second
    assert clock.now - 100 == pytest.approx(seconds, abs=CATCH_UP_SECONDS + PORTION_SECONDS)


def test_a_portion_lasts_some_milliseconds_and_is_no_smaller_than_what_a_server_hands_on(clock: Clock) -> None:
    assert rate_limit(clock).portion_bytes == int(40 * MIB * PORTION_SECONDS)
    assert rate_limit(clock, MIB).portion_bytes == LEAST_BYTES


def test_work_between_the_portions_is_part_of_the_time(clock: Clock) -> None:
    kept = rate_limit(clock)
    for _ in range(1000):
        kept.took(kept.portion_bytes)
        clock.now += PORTION_SECONDS / 2
    assert clock.now - 100 == pytest.approx(1000 * PORTION_SECONDS, rel=0.02)


def test_a_reader_who_stood_still_does_not_make_good_for_all_of_it(clock: Clock) -> None:
    kept = rate_limit(clock)
    kept.took(kept.portion_bytes)
    clock.now += 60
    began, portions = clock.now, 0
    while clock.now == began:
        kept.took(kept.portion_bytes)
        portions += 1
    assert portions <= CATCH_UP_SECONDS / PORTION_SECONDS + 1


def test_two_readers_share_one_rate(clock: Clock) -> None:
    kept = rate_limit(clock)
    for _ in range(500):
        kept.took(kept.portion_bytes)  # one shard
        kept.took(kept.portion_bytes)  # another
    assert clock.now - 100 == pytest.approx(1000 * PORTION_SECONDS, rel=0.02)


def test_a_backup_leaves_half_of_the_processors_to_the_servers() -> None:
    program = (
        "import os; from topologies.backup.job.resource_limits import leave_processors_to_servers as leave; "
        "had = len(os.sched_getaffinity(0)); leave(); print(had, len(os.sched_getaffinity(0)))"
    )
    had, left = map(int, subprocess.run([sys.executable, "-c", program], capture_output=True, check=True).stdout.split())
    assert left == max(1, had // 2)


@pytest.mark.parametrize(("memory", "disk", "count"), [(600, 30, 3), (599, 30, 2), (600, 29, 2), (1, 1, 1)])
def test_as_many_snapshots_are_read_at_once_as_memory_and_disk_allow(monkeypatch, tmp_path, memory, disk, count):
    monkeypatch.setattr(resource_limits, "_available_memory_bytes", lambda: memory)
    monkeypatch.setattr(resource_limits, "is_left_to_servers", lambda _folder, _factor, size: size > disk)
    assert resource_limits.fitting(tmp_path, [10] * 3, [100] * 3) == count
