"""The stack outputs agree with each other."""

from urllib.parse import urlsplit

import pytest

from tests.program.test_components import plan_of
from topologies.plan import outputs
from topologies.stack.inventory import Inventory

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"192.0.2.{number}"} for number, name in enumerate("abc", start=1)}


@pytest.mark.parametrize(
    ("topology", "fields"),
    [
        *((topology, {"tls": tls}) for topology in ("replication", "cluster") for tls in ("off", "preferred", "required")),
        ("replication", {"tls": "preferred", "network": {"publish": False}}),
        ("replication", {"tls": "required", "hosts": HOSTS}),
        ("cluster", {"tls": "preferred", "network": {"announce": "localhost"}}),
        ("cluster", {"tls": "required", "hosts": HOSTS, "network": {"announce_hosts": True}}),
    ],
)
def test_a_url_leads_to_a_node_as_the_list_of_nodes_does(topology, fields):
    plan = plan_of(topology, **fields)
    inventory = Inventory.model_validate(outputs.inventory(plan, "", "8.8.0"))
    for position, node in enumerate(plan.data_nodes):
        changed = outputs.with_primary(outputs.connection(plan, {"app": "p@ss"}), inventory, node.name)
        for side in (sides[name] for sides in (changed, changed.get("plaintext", changed)) for name in ("inside", "host")):
            url = urlsplit(side["url"])
            assert [url.hostname, url.port] == side["startup_nodes" if topology == "cluster" else "nodes"][position]
            assert url.password == "p%40ss"
