"""Tests that fake the time. The first one also imports the toolkit under the fake clock."""

from datetime import UTC, datetime

import pytest
import redis
import time_machine
from freezegun import freeze_time

import topologies.testing


def test_frozen_in_the_past():
    with freeze_time("2012-01-14"), topologies.testing.sandbox("sentinel", replicas=1, tls="required") as stack:
        stack.crash()
        with pytest.raises(topologies.ToolkitError, match="timed out"):
            stack.wait_for_failover(seconds=0.001)
        stack.wait_until_healthy()
        assert redis.Redis.from_url(stack.url).set("cart", "book")
        assert datetime.now(UTC).year == 2012


@pytest.mark.parametrize(
    "fake_clock",
    [freeze_time("2090-01-14", auto_tick_seconds=3600), time_machine.travel(datetime(2090, 1, 14, tzinfo=UTC), tick=False)],
    ids=["freezegun", "time-machine"],
)
def test_shifted_into_the_future(fake_clock):
    with fake_clock, topologies.testing.sandbox(tls="required") as stack:
        stack.crash()
        stack.reset()
        assert redis.Redis.from_url(stack.url).set("cart", "book")
        assert datetime.now(UTC).year >= 2090
