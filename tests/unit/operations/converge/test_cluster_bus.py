"""The order in which running nodes get TLS on their bus, and what happens to those that do not answer."""

from types import SimpleNamespace

import pytest

from tests.unit.observations import inventory_of
from topologies.errors import CheckFailed, Unreachable
from topologies.operations.converge.cluster_bus import ClusterBus

INVENTORY = inventory_of("cluster", replicas=0)
NAMES = [node.name for node in INVENTORY.data_nodes]
ALL_ANSWER = SimpleNamespace(of=lambda _name: SimpleNamespace(reachable=True))


class Node:
    def __init__(self, entry, changes):
        self.node = entry
        self.values = {"port": "6379", "tls-port": "0", "tls-cluster": "no"}
        self.error_on_change = None
        self._changes = changes

    def ensure_ours(self):
        pass

    def ask(self, _config, action, *words):
        if action == "GET":
            return [word for pair in self.values.items() for word in pair]
        if self.error_on_change:
            raise self.error_on_change
        values = dict(zip(words[::2], words[1::2], strict=True))
        self.values |= values
        self._changes.append("protocol" if "tls-cluster" in values else values.get("cluster-announce-tls-port"))
        return "OK"


class Nodes:
    def __init__(self):
        self.changes = []
        self.links = {entry.name: Node(entry, self.changes) for entry in INVENTORY.data_nodes}

    def each(self, question, names):
        return {name: self._outcome(question, name) for name in names}

    def _outcome(self, question, name):
        try:
            return question(self.links[name])
        except (CheckFailed, Unreachable) as error:
            return error

    def with_tls(self):
        return [name for name, link in self.links.items() if link.values["tls-cluster"] == "yes"]


def test_all_nodes_announce_their_plain_port_for_tls_while_they_change_the_protocol():
    nodes = Nodes()
    assert ClusterBus(nodes, INVENTORY, print).protect()
    assert nodes.changes == ["6379"] * 3 + ["protocol"] * 3 + ["0"] * 3
    assert not ClusterBus(nodes, INVENTORY, pytest.fail).protect()
    assert nodes.changes[9:] == [None] * 3  # they only read the certificate again


def test_a_busy_node_is_switched_when_it_answers_again():
    nodes = Nodes()
    nodes.links[NAMES[0]].error_on_change = Unreachable("busy")
    bus = ClusterBus(nodes, INVENTORY, print)
    bus.protect_answering(ALL_ANSWER)
    assert nodes.with_tls() == NAMES[1:]

    nodes.links[NAMES[0]].error_on_change = None
    nodes.changes.clear()
    bus.protect_answering(ALL_ANSWER)
    assert (nodes.with_tls(), nodes.changes) == (NAMES, ["6379", "protocol", "0"])


def test_no_node_changes_its_protocol_if_one_refuses_the_certificate():
    nodes = Nodes()
    nodes.links[NAMES[-1]].error_on_change = CheckFailed("Unable to update TLS configuration")
    with pytest.raises(CheckFailed):
        ClusterBus(nodes, INVENTORY, print).protect()
    assert nodes.with_tls() == []


def test_a_cluster_that_an_earlier_release_has_deployed_is_left_alone():
    nodes = Nodes()
    earlier = INVENTORY.model_copy(update={"parameters": {"data": {}}})
    assert not ClusterBus(nodes, earlier, print).protect()
    assert nodes.changes == []
    assert earlier.migrate_port(earlier.data_nodes[0]) == 6379
