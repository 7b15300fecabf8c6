"""Weights of shards, as a user gives them."""

import pytest

from tests.unit.cluster_views import formed, refresh, seen
from topologies.commands.reshard import parse_weights
from topologies.errors import InvalidInput, UsageError
from topologies.operations.reshard.proposal import weights_for


def test_weights_are_given_by_node_or_by_shard_and_are_1_otherwise() -> None:
    live = seen(formed())
    assert weights_for(live, {"3": 0.0, "node-1-2": 2.0}) == {"node-1-1": 2.0, "node-2-1": 1.0, "node-3-1": 0.0}
    with pytest.raises(InvalidInput, match="shard 4"):
        weights_for(live, {"4": 1.0})
    with pytest.raises(UsageError, match="node-9-9"):
        weights_for(live, {"node-9-9": 1.0})
    assert parse_weights("node-1-1=2, 3=0") == {"node-1-1": 2.0, "3": 0.0}
    with pytest.raises(UsageError, match="node-1-1"):
        parse_weights("node-1-1")


@pytest.mark.parametrize(("slots", "weight"), [((), {}), (((5000, 5460),), {"node-1-2": 0.0})], ids=["blank", "with-slots"])
def test_a_replica_that_calls_itself_primary_is_no_further_shard(slots, weight):
    cluster = formed()
    cluster.members["node-1-2"].primary_id, cluster.members["node-1-2"].slots = None, slots
    cluster.members["node-1-1"].slots = ((0, 4999 if slots else 5460),)
    refresh(cluster)
    assert weights_for(seen(cluster), {"1": 2.0}) == {"node-1-1": 2.0, "node-2-1": 1.0, "node-3-1": 1.0, **weight}
    with pytest.raises(InvalidInput, match="node-1-2 gets no slots, because it is a second primary in shard 1"):
        weights_for(seen(cluster), {"node-1-2": 1.0})
