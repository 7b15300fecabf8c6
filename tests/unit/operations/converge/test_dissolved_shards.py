"""Shards whose nodes have all become replicas of other shards."""

from tests.unit.observations import formed, grouped, inventory_of, observed
from topologies.operations.converge.dissolved_shards import dissolved_shards, spare_replica

SHOP = inventory_of("cluster")
OWN = {node.name: f"node-{node.shard}-1" for node in SHOP.data_nodes}


def test_only_a_replica_that_is_not_needed_becomes_primary_again():
    assert dissolved_shards(observed(SHOP, formed(SHOP)), SHOP) == ()
    moved = {"node-3-1": "node-1-1", "node-1-2": "node-2-1", "node-3-2": "node-2-1"}
    observation = observed(SHOP, grouped(SHOP, OWN | moved))
    assert dissolved_shards(observation, SHOP) == (3,)
    assert spare_replica(observation, SHOP, 3) == "node-3-2"
