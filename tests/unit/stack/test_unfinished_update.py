"""Commands find the nodes of a stack whose update has failed, although Pulumi has written no new outputs."""

import json

import pytest

from tests.unit.observations import inventory_of
from tests.unit.projects import checkout, program
from topologies.errors import Unreachable
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.plan.outputs import inventory
from topologies.spec.fields.stack import Spec
from topologies.stack.program_state import COMPONENT_TYPE, CONTAINER_TYPE, CREDENTIALS_TYPE, FILES_TYPE
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.state_file import SECRET, SIGNATURE

PLAN = make_plan(Spec.model_validate({"topology": "replication", "engine": {"version": "8.8"}}), "shop", addressing(7))
URN = f"urn:pulumi:prod::shop::{COMPONENT_TYPE}::cache"
PASSWORDS = {SIGNATURE: SECRET, "plaintext": json.dumps({"admin": "secret"})}
RESOURCES = [
    {"type": COMPONENT_TYPE, "urn": URN},
    {"type": CREDENTIALS_TYPE, "parent": URN, "outputs": {"passwords": PASSWORDS}},
    {"type": FILES_TYPE, "parent": URN, "inputs": {"image": "sha256:1", "inventory_json": json.dumps(inventory(PLAN, "", ""))}},
]


@pytest.fixture(params=[checkout, program])
def stack_with(request, monkeypatch, tmp_path):
    def stack(resources):
        monkeypatch.setattr(PulumiStack, "outputs", {})
        monkeypatch.setattr(PulumiStack, "state", {"deployment": {"resources": resources}})
        return request.param(tmp_path).stack("shop")

    return stack


def test_the_planned_inventory_stands_in_but_applications_get_no_address(stack_with):
    stack = stack_with(RESOURCES)
    access = stack.access()
    assert [node.name for node in access.inventory.nodes] == [node.name for node in PLAN.nodes]
    assert (access.inventory.engine.image_id, access.inventory.engine.version) == ("sha256:1", "8.8")
    assert access.credentials.passwords["admin"].get_secret_value() == "secret"
    with pytest.raises(Unreachable, match="redis-topologies up --stack shop"):
        stack.connection()


def test_a_stack_that_has_failed_before_any_node_is_not_up(stack_with):
    with pytest.raises(Unreachable, match=r"is not up|no Redis topology that is up"):
        stack_with(RESOURCES[:2]).access()


def after_failed_update(before, planned, created):
    outputs = {"inventory": before.model_dump(mode="json"), "credentials": PASSWORDS, "connection": {}}
    containers = [node.container for node in planned.nodes if node in before.nodes or node.name in created]
    return [
        {"type": COMPONENT_TYPE, "urn": URN, "outputs": outputs},
        {"type": CREDENTIALS_TYPE, "parent": URN, "outputs": {"passwords": PASSWORDS}},
        {"type": FILES_TYPE, "parent": URN, "inputs": {"image": "sha256:1", "inventory_json": planned.model_dump_json()}},
        *({"type": CONTAINER_TYPE, "parent": URN, "inputs": {"name": name}} for name in containers),
    ]


def test_a_failed_update_adds_the_nodes_that_it_has_created_and_takes_none_away(stack_with):
    before, planned = inventory_of("cluster", shards=3, replicas=1), inventory_of("cluster", shards=5, replicas=0)
    found = stack_with(after_failed_update(before, planned, {"node-4-1"})).access().inventory
    assert found.nodes == (*before.nodes, planned.node("node-4-1"))
    assert found.declared == before.declared


def test_a_new_node_brings_its_new_host(stack_with):
    hosts = {name: {"docker": f"ssh://{name}", "address": f"192.0.2.{number}"} for number, name in enumerate("abc", start=1)}
    before = inventory_of("replication", replicas=1, tls="required", hosts={name: hosts[name] for name in "ab"})
    planned = inventory_of("replication", replicas=2, tls="required", hosts=hosts)
    found = stack_with(after_failed_update(before, planned, {"node-3"})).access().inventory
    assert found.engine_address(planned.node("node-3").docker_host) == f"ssh://{found.node('node-3').docker_host}"
    assert found.declared.hosts.keys() == hosts.keys()
