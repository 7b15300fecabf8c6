"""Valkey 8 moves slots key by key too, but replicates SETSLOT, which is therefore sent on several connections."""

from collections.abc import Iterator

import pytest

from tests.live.harness import Stack
from tests.live.reshard import test_reshard as on_redis
from tests.live.sandboxes import running_stack
from topologies.stack.inventory import Access

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {**on_redis.SPEC, "engine": {"name": "valkey", "version": "8.1"}}


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:
    with running_stack("valkey", SPEC, tmp_path_factory.mktemp("valkey"), pytestconfig) as made:
        yield made


def test_a_switchover_only_delays_a_move(access: Access, stack: Stack) -> None:
    on_redis.test_a_switchover_in_the_middle_of_a_move_only_delays_it(access, stack)


def test_an_elected_replica_does_not_take_slots_back(access: Access) -> None:
    on_redis.test_a_replica_that_is_elected_while_slots_change_hands_does_not_take_them_back(access)
