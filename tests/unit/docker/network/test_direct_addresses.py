"""When a program on the Docker host gets the containers' own addresses, and which."""

import json
from ipaddress import IPv4Network
from types import SimpleNamespace

import pytest

from tests.program.test_components import plan_of
from topologies.commands.connection import summary
from topologies.docker.engine.host_network import Route
from topologies.docker.network import direct_addresses
from topologies.docker.network.direct_addresses import fastest_connection
from topologies.errors import Unreachable
from topologies.plan import outputs
from topologies.stack.inventory import Inventory

SUBNET = IPv4Network("10.213.7.0/24")
OWN = Route(SUBNET, "br-0123456789ab")


@pytest.fixture(autouse=True)
def routes(monkeypatch):
    found = [OWN, Route(IPv4Network("10.0.0.0/8"), "eth0")]
    api = SimpleNamespace(inspect_network=lambda _name: {"Id": "0123456789abcdef"})
    monkeypatch.setattr(direct_addresses, "read_routes", lambda: found)
    monkeypatch.setattr(direct_addresses, "docker_client", lambda *_: SimpleNamespace(api=api, close=lambda: None))
    return found


def stored_and_fastest(topology, **fields):
    plan = plan_of(topology, **fields)
    stored = outputs.connection(plan, {"app": "p@ss/word"}, "PEM")
    return stored, fastest_connection(stored, Inventory.model_validate(outputs.inventory(plan, "", "")))


@pytest.mark.parametrize("tls", ["off", "preferred", "required"])
@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_the_host_gets_the_addresses_of_containers_in_the_network(topology, tls):
    stored, fastest = stored_and_fastest(topology, tls=tls)
    unchanged = {announced: announced for announced in stored["host"]["address_remap"]}
    remap = unchanged | stored["inside"].get("address_remap", {})
    assert fastest["host"] == {**stored["inside"], "address_remap": remap}
    assert len(remap) >= len(plan_of(topology).nodes)
    assert "127.0.0.1" in json.dumps(stored) and "127.0.0.1" not in json.dumps(fastest)


def test_only_a_map_that_leads_elsewhere_is_advised():
    stored, fastest = stored_and_fastest("cluster")
    assert "address_remap" in summary(stored, "host") and "address_remap" not in summary(fastest, "host")


def test_an_endpoint_is_reached_by_its_address_because_the_host_does_not_know_its_name():
    _, fastest = stored_and_fastest("sentinel", endpoint={}, tls="preferred")
    address = Inventory.model_validate(outputs.inventory(plan_of("sentinel", endpoint={}), "", "")).endpoints[0].address
    assert fastest["host"]["url"] == f"rediss://app:p%40ss%2Fword@{address}:6380/0"
    assert fastest["plaintext"]["host"]["read_url"] == f"redis://app:p%40ss%2Fword@{address}:6381/0"


@pytest.mark.parametrize(
    "others", [[], [Route(SUBNET, "br-another00000")], [Route(SUBNET, "podman1")], [OWN, Route(SUBNET, "vpn", is_first=True)]]
)
def test_the_published_ports_stay_where_the_subnet_leads_elsewhere(routes, others):
    routes[:] = others
    stored, fastest = stored_and_fastest("standalone")
    assert fastest == stored


def test_they_stay_when_the_docker_engine_does_not_answer(monkeypatch):
    def refuse(*_):
        raise Unreachable("no engine")

    monkeypatch.setattr(direct_addresses, "docker_client", refuse)
    stored, fastest = stored_and_fastest("standalone")
    assert fastest == stored


@pytest.mark.parametrize("network", [{"announce": "localhost"}, {"address": "192.168.1.10"}, {"publish": False}])
def test_an_address_that_the_spec_chose_stays(network):
    stored, fastest = stored_and_fastest("cluster", network=network, tls="required")
    assert fastest == stored
