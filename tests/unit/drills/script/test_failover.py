"""When a test can wait for a failover."""

import pytest

from tests.unit.drills.stacks import inventory
from topologies.drills.faults.targets import Roles
from topologies.drills.script.failover import why_no_failover


@pytest.mark.parametrize(
    ("topology", "away", "reason"),
    [
        ("cluster", {"node-1-1"}, None),
        ("cluster", {"node-1-2"}, "no fault has taken a primary away"),
        ("cluster", {"node-1-1", "node-1-2"}, "shard 1 has too few replicas left"),
        ("cluster", {"node-1-1", "node-2-1"}, "it needs 2 of 3 votes, and 1 are left"),
        ("sentinel", {"node-1", "sentinel-1"}, None),
        ("sentinel", {"node-1", "sentinel-1", "sentinel-2"}, "it needs 2 of 3 votes, and 1 are left"),
        ("sentinel", {"node-1", "node-2"}, "shard 1 has too few replicas left"),
        ("replication", {"node-1"}, "a replication topology has no automatic failover; switchover() promotes a replica"),
        ("standalone", {"node-1"}, "a standalone topology has no automatic failover"),
    ],
)
def test_a_failover_needs_votes_and_a_replica_that_may_take_writes(topology, away, reason):
    stack = inventory(topology)
    roles = Roles(stack, {node.shard: node.name for node in stack.data_nodes if node.role == "primary"})
    assert why_no_failover(roles, away, not away.isdisjoint(roles.primaries.values())) == reason


def test_a_failover_that_has_happened_already_can_be_waited_for():
    assert why_no_failover(Roles(inventory("sentinel"), {1: "node-2"}), {"node-1"}, has_lost_primary=True) is None
