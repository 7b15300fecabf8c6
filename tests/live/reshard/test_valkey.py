"""Valkey 8 moves slots key by key too, but replicates SETSLOT, which is therefore sent on several connections."""

import pytest

from tests.live.reshard import test_reshard as on_redis

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {**on_redis.SPEC, "engine": {"name": "valkey", "version": "8.1"}}


def test_a_switchover_only_delays_a_move(start) -> None:
    stack = start(SPEC)
    on_redis.test_a_switchover_in_the_middle_of_a_move_only_delays_it(stack.access(), stack)


def test_an_elected_replica_does_not_take_slots_back(start) -> None:
    on_redis.check_elections_take_no_slots_back(start(SPEC).access())
