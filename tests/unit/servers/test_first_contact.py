"""Which node a cluster's URL names."""

import pytest

from tests.unit.observations import inventory_of
from topologies.errors import Unreachable
from topologies.servers.first_contact import first_contact
from topologies.servers.node_connections import Link
from topologies.stack.inventory import Access, Credentials


@pytest.mark.parametrize(
    ("states", "chosen"),
    [
        ({"node-1-1": "ok", "node-2-1": "ok"}, "node-1-1"),
        ({"node-1-2": "ok", "node-2-1": "ok"}, "node-1-2"),
        ({"node-1-1": "fail", "node-3-2": "ok"}, "node-3-2"),
        ({"node-2-1": "fail"}, "node-2-1"),
        ({}, None),
    ],
)
def test_a_node_in_a_working_cluster_comes_before_one_that_only_answers(monkeypatch, states, chosen):
    def ask(link, *_command):
        if link.node.name not in states:
            raise Unreachable("silent")
        return f"cluster_state:{states[link.node.name]}\r\n"

    monkeypatch.setattr("topologies.servers.first_contact.working_first_node", lambda _access: None)
    monkeypatch.setattr(Link, "ask", ask)
    assert first_contact(Access(inventory=inventory_of("cluster"), credentials=Credentials.of({"admin": "secret"}))) == chosen
