"""What an update tells about the addresses that applications have stored."""

import pytest

from tests.unit.observations import inventory_of
from tests.unit.spec.test_checks import SPREAD
from topologies.operations.converge.address_changes import address_changes

ANNOUNCING = {**SPREAD, "network": {"announce_hosts": True}}


def moved(inventory, name):
    nodes = tuple(node.model_copy(update={"host": "192.0.2.9"}) if node.name == name else node for node in inventory.nodes)
    return inventory.model_copy(update={"nodes": nodes})


@pytest.mark.parametrize(
    ("topology", "fields", "node", "words"),
    [
        ("cluster", SPREAD, "node-2-2", ("address_remap has changed for node-2-2:", "network.announce_hosts")),
        ("sentinel", SPREAD, "node-2", ("address_remap has changed for node-2:",)),
        ("cluster", ANNOUNCING, "node-2-2", ("node-2-2 at 192.0.2.9:", "follow by themselves")),
        ("replication", SPREAD, "node-1", ("node-1 at 192.0.2.9:",)),
    ],
)
def test_a_node_on_another_host_is_named(topology, fields, node, words):
    before = inventory_of(topology, **fields)
    (warning,) = address_changes(before, moved(before, node))
    assert all(part in warning for part in words), warning
    assert list(address_changes(before, before)) == []


def test_new_nodes_change_the_map_and_removed_ones_do_not():
    small, large = (inventory_of("cluster", shards=count) for count in (3, 4))
    (warning,) = address_changes(small, large)
    assert "for node-4-1, node-4-2:" in warning
    assert list(address_changes(large, small)) == []


def test_a_cluster_without_a_map_grows_without_a_warning():
    assert list(address_changes(*(inventory_of("cluster", shards=count, **ANNOUNCING) for count in (3, 4)))) == []
