"""Which node the URL of a plain replication leads to."""

import json

import pytest

from tests.unit.observations import observed, replica, replicated
from tests.unit.projects import program
from topologies.operations.converge.hand_back import can_take_back
from topologies.plan import outputs
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.provision.lifecycle.deployed_objects import PRIMARY_TYPE
from topologies.provision.lifecycle.publishing import publish_primary, with_published_primary
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory
from topologies.stack.program_state import COMPONENT_TYPE
from topologies.stack.pulumi_cli.state_file import SECRET, SIGNATURE, STACK_TYPE


def plan_of(stack, index, tls="off"):
    return make_plan(Spec.model_validate({"topology": "replication", "tls": tls}), stack, addressing(index))


def inventory_of(plan):
    return Inventory.model_validate(outputs.inventory(plan, "", ""))


def secret(value):
    return {SIGNATURE: SECRET, "plaintext": json.dumps(value)}


def state_of(primaries):
    """The state of a program that has declared these plans, each with its primary, and exports their URLs."""
    resources, urls = [], []
    for plan, primary in primaries:
        connection = outputs.connection(plan, {"app": "s3cret"}, "", primary)
        urls.append(secret(connection["host"]["url"]))
        own = {
            "inventory": outputs.inventory(plan, "", "", primary=primary),
            "credentials": secret({"app": "s3cret"}),
            "connection": secret(connection),
        }
        urn = f"urn:pulumi:dev::shop::{COMPONENT_TYPE}::{plan.stack}"
        resources.append({"type": COMPONENT_TYPE, "urn": urn, "outputs": own})
        resources.append({"type": PRIMARY_TYPE, "urn": f"{urn}-primary", "parent": urn, "outputs": {"node": primary}})
    return {"version": 3, "deployment": {"resources": [{"type": STACK_TYPE, "urn": "s", "outputs": {"urls": urls}}, *resources]}}


@pytest.mark.parametrize("tls", ["off", "preferred"])
def test_the_edited_state_is_what_an_update_would_write_and_other_stacks_keep_theirs(tls):
    cache, queue = plan_of("cache", 7, tls), plan_of("queue", 8)
    edited = with_published_primary(state_of([(cache, "node-1"), (queue, "node-1")]), inventory_of(cache), "node-3")
    assert edited == state_of([(cache, "node-3"), (queue, "node-1")])


def test_what_was_written_to_the_state_during_the_switchover_stays(monkeypatch, tmp_path):
    cache, queue = plan_of("cache", 7), plan_of("queue", 8)
    project, backend = program(tmp_path), [state_of([(cache, "node-1"), (queue, "node-1")])]
    monkeypatch.setattr(project.home, "run", lambda *_, **__: json.dumps(backend[-1]))
    monkeypatch.setattr(project.home, "import_state", backend.append)
    monkeypatch.setattr("topologies.docker.state.state_guard.answering_engines", lambda _: [])
    stack = project.stack("cache")
    backend.append(state_of([(cache, "node-1"), (queue, "node-2")]))
    publish_primary(stack, inventory_of(cache), "node-3")
    assert backend[-1] == state_of([(cache, "node-3"), (queue, "node-2")])


def test_the_role_goes_back_only_to_a_replica_in_sync():
    inventory = inventory_of(plan_of("shop", 7))
    states = replicated(inventory, "node-2")
    assert can_take_back(observed(inventory, states), inventory, "node-1")
    assert not can_take_back(observed(inventory, states), inventory, "node-2")
    states["node-1"] = replica("node-1", inventory.node("node-2").address, up=False)
    assert not can_take_back(observed(inventory, states), inventory, "node-1")
