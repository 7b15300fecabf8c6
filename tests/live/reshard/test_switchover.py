"""Switchovers of one shard in quick succession, each right after slots have moved."""

import pytest

from tests.live.ledger import Load, lost
from tests.smoke.checks import HANG_SECONDS
from topologies.reshard.move_slots import carry_out
from topologies.reshard.proposal import propose
from topologies.switchover import switchover


@pytest.mark.release
def test_a_replica_takes_over_again_while_it_remembers_its_last_election(start):
    stack = start({"topology": "cluster", "cluster": {"node_timeout_seconds": 3}})
    access, primaries = stack.access(), []
    with Load(access, "switching", writers=2, pause=0.01) as load:
        load.wait_for(20, HANG_SECONDS)
        for weight in (1.03, 0.97, 1.03):
            carry_out(access, propose(access, {"1": weight}), report=print)
            primaries.append(switchover(access, 1).new)
            stack.wait_healthy(access, HANG_SECONDS)
    assert primaries == ["node-1-2", "node-1-1", "node-1-2"]
    assert lost(access, load.ledger) == []
