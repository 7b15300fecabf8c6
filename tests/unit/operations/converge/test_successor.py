"""`up` promotes no replica that has not been in sync since its start."""

from dataclasses import replace

import pytest

from tests.unit.observations import blank, inventory_of, observed, replica, server, watched
from topologies.errors import CheckFailed
from topologies.health.diagnosing.preconditions import require_successor
from topologies.operations.converge.replication import decide_replication

STACK = inventory_of("replication")
LOST = STACK.node("node-1").address


def restarted(node, keys=10):
    return replace(node, info=server(replace(node.replication, has_never_synced=True, replication_id="own"), keys))


STALE = restarted(replica("node-3", LOST, offset=900, up=False))


def test_a_replica_that_was_in_sync_wins_over_a_higher_offset() -> None:
    assert require_successor([STALE, replica("node-2", LOST, 5, offset=100, up=False)], STACK).name == "node-2"


@pytest.mark.parametrize("topology", ["replication", "sentinel"])
def test_a_stale_replica_is_left_to_a_person(topology: str) -> None:
    inventory = inventory_of(topology)
    states = watched(inventory) | {"node-1": blank("node-1"), "node-2": blank("node-2"), "node-3": STALE}
    with pytest.raises(CheckFailed, match="--accept-loss --to node-3"):
        decide_replication(observed(inventory, states), inventory)


def test_a_spec_may_accept_the_loss() -> None:
    assert require_successor([STALE], inventory_of("replication", change={"accept_loss": True})) is STALE


def test_the_only_copy_is_promoted_when_it_has_lost_its_role() -> None:
    assert require_successor([restarted(blank("node-1"))], inventory_of("standalone")).name == "node-1"
