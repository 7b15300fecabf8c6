"""Whom a node asks whether its host is forgotten."""

from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.plan.other_hosts import host_variables
from topologies.spec.fields.stack import Spec

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"192.168.1.{number}"} for number, name in enumerate("abcd", start=1)}


def plan_of(**fields):
    return make_plan(Spec.model_validate({"tls": "required", **fields}), "shop", addressing(7, is_overlay=True))


def test_one_docker_host_needs_no_variables():
    plan = plan_of(topology="sentinel")
    assert host_variables(plan, plan.nodes[0]) == {}


def test_every_node_asks_its_shard_and_a_few_nodes_on_all_other_hosts():
    plan = plan_of(topology="cluster", shards=24, hosts={**HOSTS, "d": {**HOSTS["d"], "drained": True}})
    for node in plan.nodes:
        variables = host_variables(plan, node)
        asked = dict(entry.split("@")[::-1] for entry in variables["OTHERS"].split())
        (peer,) = (other for other in plan.nodes if other.shard == node.shard and other != node)
        assert variables["HOSTS"] == "192.168.1.1,192.168.1.2,192.168.1.3"
        assert asked[f"{peer.host}:{peer.tls_host_port}"] == peer.announced_address
        assert {port.partition(":")[0] for port in asked} == set(variables["HOSTS"].split(",")) - {variables["HOST"]}
        assert len(asked) <= 5


def test_a_node_without_peers_looks_for_its_own_replacement():
    plan = plan_of(topology="standalone", hosts={name: HOSTS[name] for name in "ab"})
    (node,) = plan.nodes
    assert host_variables(plan, node)["OTHERS"] == f"@192.168.1.2:{node.tls_host_port}"
