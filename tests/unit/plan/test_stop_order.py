"""Restarts, replacements and drills stop nodes in one order."""

from tests.unit.observations import inventory_of
from topologies.plan.stop_order import stop_order


def order(inventory, *arguments):
    return " ".join(node.name.removeprefix("node-") for node in stop_order(inventory.nodes, *arguments))


def test_replicas_come_before_the_current_primary_and_sentinels_last():
    assert order(inventory_of("sentinel"), ["node-2"]) == "1 3 2 sentinel-1 sentinel-2 sentinel-3"


def test_a_failed_node_comes_first_whatever_its_role():
    assert order(inventory_of("sentinel"), ["node-2"], ["sentinel-3"]).startswith("sentinel-3 1 3 2")


def test_the_shards_of_a_cluster_take_turns():
    found = order(inventory_of("cluster", replicas=2), ["node-1-2", "node-2-1", "node-3-1"])
    assert found == "1-1 2-2 3-2 1-3 2-3 3-3 1-2 2-1 3-1"
