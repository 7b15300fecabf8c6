"""`network.announce`: what is refused, and that ports are the same on both sides."""

import pytest
import yaml

from tests.unit.observations import inventory_of
from tests.unit.plan.test_nodes import plan_of
from tests.unit.provision import test_conflicts as conflicts
from tests.unit.spec.test_checks import SPREAD, problems, warnings
from topologies.plan.certificates import certified_names
from topologies.plan.config_files import files_on_host, stack_files
from topologies.plan.outputs import connection
from topologies.security.acl_rules import DATA_NODES
from topologies.servers.node_connections import address_remap, plain_endpoint
from topologies.servers.replies import cluster_nodes
from topologies.spec.spellings import standard_spelling
from topologies.spec.starter import starter_spec

NAME = "redis.example.com"


def announcing(name, **network):
    return {"network": {"announce": name, **network}}


@pytest.mark.parametrize(
    ("topology", "fields", "reason"),
    [
        *(
            ("cluster", announcing(name), "clients cannot connect to that")
            for name in ("localhost:7000", "redis://localhost", "a b", "a\nport 1", "a_b", "", "0.0.0.0", "1.2.3", "::1", "true")  # noqa: S104
        ),
        ("sentinel", announcing("localhost"), "only a cluster redirects"),
        ("cluster", {**SPREAD, **announcing(NAME)}, "one name cannot lead to several Docker hosts"),
        ("cluster", announcing("localhost", publish=False), "nothing listens at localhost"),
        ("cluster", {"tls": "required", **announcing("localhost", address="10.0.0.5")}, "ports are published on 10.0.0.5"),
        ("cluster", {"tls": "required", "shards": 25, **announcing("localhost")}, "use up to 24 shards"),
    ],
)
def test_a_name_that_cannot_lead_to_the_nodes_is_refused(topology, fields, reason):
    (problem,) = problems(topology, fields)
    assert problem.startswith("network.announce is") and reason in problem


@pytest.mark.parametrize(
    ("name", "address", "is_host_only"),
    [("localhost", "127.0.0.1", True), ("127.0.0.1", "127.0.0.1", True), (NAME, "127.0.0.1", True), (NAME, "10.0.0.5", False)],
)
def test_ports_on_the_loopback_serve_the_host_only_which_is_a_warning(name, address, is_host_only):
    fields = {"tls": "required", **announcing(name, address=address)}
    assert problems("cluster", fields) == []
    assert any("only programs on the Docker host" in warning for warning in warnings("cluster", fields)) == is_host_only


@pytest.mark.parametrize(("typed", "meant"), [(" Redis.Example.com. ", NAME), ("LOCALHOST", "localhost"), (False, None)])
def test_names_are_read_as_people_type_them(typed, meant):
    assert standard_spelling(announcing(typed)) == announcing(meant)


def test_every_node_listens_on_its_published_ports_and_is_certified_for_the_name():
    plan = plan_of("cluster", tls="preferred", change={"surge": True}, **announcing(NAME))
    for node in (*plan.nodes, *plan.surge):
        assert len(node.published) == 2 and all(inside == outside for inside, outside in node.published.items())
        assert NAME in certified_names(plan)[node.name]


@pytest.mark.parametrize(("tls", "scheme"), [("off", "redis"), ("required", "rediss")])
def test_the_host_needs_no_address_map_and_containers_get_one(tls, scheme):
    plan = plan_of("cluster", tls=tls, **announcing(NAME))
    found, node = connection(plan, {"app": "secret"}), plan.nodes[0]
    assert found["host"]["url"] == f"{scheme}://app:secret@{NAME}:{node.port}/0"
    assert found["host"]["address_remap"] == {}
    assert found["inside"]["address_remap"][f"{NAME}:{node.port}"] == f"{node.announced_address}:{node.port}"


def test_the_toolkit_finds_the_node_of_a_redirect_by_its_port():
    inventory = inventory_of("cluster", tls="preferred", **announcing(NAME))
    node = inventory.node("node-2-1")
    assert inventory.at(NAME, node.tls_port) == inventory.at(NAME, node.plain_port) == node
    assert inventory.at(NAME, 6379) is None
    assert plain_endpoint(node) == ("127.0.0.1", node.plain_port)
    assert address_remap(inventory, in_network=True)[f"{NAME}:{node.tls_port}"] == (node.address, node.tls_port)


@pytest.mark.parametrize(("rest", "name"), [("", ""), (f",{NAME}", NAME), (",,tls-port=0", ""), (f",{NAME},tls-port=0", NAME)])
def test_the_name_is_read_from_cluster_nodes(rest, name):
    (node,) = cluster_nodes(f"{'a' * 40} 10.0.0.1:13010@16379{rest} master - 0 0 1 connected 0-5")
    assert (node.address, node.port, node.hostname) == ("10.0.0.1", 13010, name)


@pytest.mark.parametrize(
    ("before", "after", "is_refused"),
    [
        ({}, announcing(NAME), True),
        (announcing(NAME), {}, True),
        (announcing(NAME), announcing(NAME, port_base=30000), True),
        (announcing(NAME), announcing("localhost"), False),
        (announcing(NAME), {"shards": 4, "tls": "preferred", **announcing(NAME)}, False),
    ],
)
def test_nodes_that_exist_keep_the_ports_on_which_they_listen(before, after, is_refused):
    plan = conflicts.plan_of(**after)
    found = conflicts.problems(plan, conflicts.engine_with(plan, containers=conflicts.standing(conflicts.plan_of(**before))))
    assert ["cannot change while it is up" in problem for problem in found] == [True] * is_refused


OWN_HOSTS = {**SPREAD, "network": {"announce_hosts": True}}


def test_on_several_hosts_each_node_announces_its_own():
    plan, inventory = plan_of("cluster", **OWN_HOSTS), inventory_of("cluster", **OWN_HOSTS)
    files, found = stack_files(plan, dict.fromkeys(DATA_NODES, "secret")), connection(plan, {"app": "secret"})
    assert found["host"]["address_remap"] == {} == address_remap(inventory, in_network=False)
    for node in inventory.nodes:
        assert f"cluster-announce-hostname {node.host}\n" in files_on_host(plan, node.docker_host, files)["data/declared.conf"]
        assert node.port == node.host_port and node.host in certified_names(plan)[node.name]
        assert found["inside"]["address_remap"][f"{node.host}:{node.port}"] == f"{node.address}:{node.port}"
        assert inventory.at(node.host, node.port) == inventory.at(node.address) == node


def test_what_init_writes_changes_nothing_on_one_engine_and_announces_on_several():
    written = yaml.safe_load(starter_spec("shop.yaml", "cluster"))
    assert written["network"] == OWN_HOSTS["network"]
    assert plan_of("cluster", network=written["network"]).nodes == plan_of("cluster").nodes
    assert warnings("cluster", {"network": written["network"]}) == warnings("cluster", {})
    assert {node.port for node in plan_of("cluster", **SPREAD).nodes} == {6380}


def test_announced_hosts_are_for_clusters_of_up_to_24_shards():
    assert any("use up to 24 shards" in problem for problem in problems("cluster", {**OWN_HOSTS, "shards": 25}))
    assert any("has no effect" in warning for warning in warnings("sentinel", OWN_HOSTS))
