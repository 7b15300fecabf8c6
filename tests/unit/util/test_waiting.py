"""The one way to wait."""

import logging

import pytest

from tests.unit.clock import FakeClock
from topologies.errors import Busy, CheckFailed, Undetermined
from topologies.util import waiting
from topologies.util.waiting import Deadline, retry, wait_until


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    monkeypatch.setattr(waiting, "time", fake := FakeClock())
    return fake


def test_a_wait_ends_when_nothing_is_missing_and_logs_each_new_observation(caplog):
    answers = iter(["loading", "loading", "syncing", None])
    with caplog.at_level(logging.DEBUG):
        assert wait_until("node-1", lambda: next(answers), 5, poll_seconds=1) == 3
    assert caplog.messages == ["waiting for node-1: loading", "waiting for node-1: syncing"]


def test_the_error_names_condition_deadline_last_observation_and_remedy(clock):
    with pytest.raises(Undetermined) as raised:
        wait_until("node-1", lambda: f"at {clock.monotonic():g}", 5, poll_seconds=2, error=Undetermined, remedy="restart it")
    assert str(raised.value) == "timed out after 5 s waiting for node-1: at 5; restart it"


def test_a_condition_is_observed_even_without_time():
    assert wait_until("node-1", lambda: "", 0) == 0
    with pytest.raises(CheckFailed):
        wait_until("node-1", lambda: "down", 0)


def test_retry_returns_the_first_result_or_raises_the_last_error(clock):
    def lock():
        if clock.monotonic() < 3:
            raise Busy(f"held at {clock.monotonic():g}")
        return "taken"

    with pytest.raises(Busy, match="held at 2"):
        retry("the lock", lock, 2, on=Busy)
    assert retry("the lock", lock, 2, on=Busy) == "taken"


def test_retry_does_not_repeat_other_errors(clock):
    with pytest.raises(ZeroDivisionError):
        retry("the lock", lambda: 1 / 0, 2, on=Busy)
    assert clock.monotonic() == 0


def test_progress_restarts_the_deadline():
    deadline = Deadline("the copy", 2, poll_seconds=1)
    assert [deadline.pause(), deadline.pause(), deadline.pause()] == [True, True, False]
    deadline.restart()
    assert deadline.left == 2
