"""Endpoint: one address for the primary, and one for reading"""

from typing import Any
from urllib.parse import urlsplit

from topologies.health.observing.container_drift import endpoint_drift
from topologies.health.observing.endpoint_routes import node_behind
from topologies.stack.inventory import Access, Inventory
from topologies.verify.subject import Subject
from topologies.verify.test_clients import ask, inside


def test_every_endpoint_leads_writes_to_the_primary(access: Access, subjects: dict[str, Subject]) -> None:
    for entry in access.inventory.endpoints:
        node = node_behind(access, entry, "write")
        assert node and subjects[node].is_primary, f"{entry.name} leads to {node}"


def test_every_endpoint_leads_reads_to_a_replica_if_there_is_one(access: Access, subjects: dict[str, Subject]) -> None:
    for entry in access.inventory.endpoints:
        node = node_behind(access, entry, "read")
        assert node and subjects[node].is_primary == (access.inventory.replicas == 0), f"{entry.name} leads to {node}"


def test_the_url_leads_to_the_primary_by_name_inside_the_network(connection: dict[str, Any], inventory: Inventory) -> None:
    url = urlsplit(connection["inside"]["url"])
    result = inside(inventory, connection["password"], ask(connection["username"], str(url.hostname), url.port or 0, "ROLE"))
    assert result.stdout.splitlines()[:1] == ["master"], result.stdout + result.stderr


def test_the_containers_are_hardened_and_limited_as_declared(inventory: Inventory) -> None:
    assert [str(drift) for drift in endpoint_drift(inventory)] == []
