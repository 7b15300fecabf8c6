"""Commands find the nodes of a stack whose first update has failed, although Pulumi has written no outputs."""

import json

import pytest

from tests.unit.projects import checkout, program
from topologies.errors import Unreachable
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.plan.outputs import inventory
from topologies.spec.fields.stack import Spec
from topologies.stack.kept import CREDENTIALS_TYPE
from topologies.stack.program_state import COMPONENT_TYPE, FILES_TYPE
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
