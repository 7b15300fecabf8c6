"""When the dynamic resources of a stack want an update, and what a refresh notes; no server is asked."""

import json
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.unit.observations import inventory_of
from topologies import providers
from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed
from topologies.health import gather
from topologies.operations.converge import replacement_gate
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.plan.outputs import inventory as inventory_data
from topologies.providers import ConvergenceProvider, GateProvider
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Access

PLAN = make_plan(Spec.model_validate({"topology": "cluster"}), "shop", addressing(7))
PROPS: dict[str, Any] = {
    "inventory": inventory_data(PLAN, "", ""),
    "credentials": {"app": "secret"},
    "revisions": {"files": "1", "containers": ["a"]},
}


def test_a_gate_is_gone_through_only_when_something_replaces_its_container() -> None:
    gate = GateProvider()
    known = {"node": "node-1-1", "revision": "1"}
    assert gate.create(known).id == "gate-node-1-1"
    assert not gate.diff("gate-node-1-1", {**known, "inventory": {"nodes": ["of an earlier release"]}}, known).changes
    assert gate.diff("gate-node-1-1", known, {**known, "revision": "2"}).changes


def test_a_gate_knows_the_stack_and_keeps_nothing_of_it_in_the_state(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[tuple[Access, str]] = []
    monkeypatch.setattr(replacement_gate, "await_turn", lambda access, name, *_: seen.append((access, name)))
    stack = json.dumps({**PROPS, "surge": [], "image": ""})
    gate = GateProvider()
    inputs = gate.check({}, {"node": "node-1-1", "revision": "2", "stack": stack}).inputs
    assert inputs == {"node": "node-1-1", "revision": "2"} == gate.update("gate-node-1-1", {}, inputs).outs
    inputs = gate.check({}, {"node": "node-1-2", "revision": "3", "stack_of": "2"}).inputs
    assert inputs == {"node": "node-1-2", "revision": "3"} == gate.update("gate-node-1-2", {}, inputs).outs
    assert [(access.inventory.stack, name) for access, name in seen] == [("shop", "node-1-1"), ("shop", "node-1-2")]


@pytest.mark.parametrize("inputs", [{}, {"stack_of": "of a gate that is no target"}])
def test_a_gate_that_does_not_know_the_stack_stays_shut(inputs: dict[str, Any]) -> None:
    gate = GateProvider()
    kept = gate.check({}, {"node": "node-1-1", "revision": "4", **inputs}).inputs
    with pytest.raises(CheckFailed, match="without --target"):
        gate.update("gate-node-1-1", {}, kept)


@pytest.mark.parametrize(
    ("runs", "loss", "fields", "is_kept"),
    [
        (True, "does not answer", {}, True),
        (True, "", {}, False),
        (False, "does not answer", {}, False),
        (True, "does not answer", {"change": {"accept_loss": True}}, False),
        (True, "does not answer", {"topology": "replication"}, False),
    ],
)
def test_a_node_that_hangs_with_the_only_copy_in_memory_is_not_replaced(
    runs: bool, loss: str, fields: dict[str, Any], is_kept: bool
) -> None:
    inventory = inventory_of(**{"topology": "standalone", **fields})
    container = {"Config": {"Cmd": ["/config/scripts/start.sh", "/config/node-1"]}}
    containers = SimpleNamespace(
        inventory=inventory, has_run_for_long=lambda _: runs, inspect=lambda _: container, run=lambda *_: loss
    )
    reason = replacement_gate.unknown_loss(cast(Containers, containers), "node-1")
    assert ("node-1 runs but does not answer" in str(reason)) == is_kept


def test_a_gate_is_open_without_a_container() -> None:
    gate = GateProvider()
    kept = gate.check({}, {"node": "node-1-2", "revision": "5", "is_missing": True}).inputs
    assert gate.update("gate-node-1-2", {}, kept).outs == kept == {"node": "node-1-2", "revision": "5"}


def test_a_gate_that_was_opened_for_nothing_is_gone_through_again() -> None:
    """An interrupted update keeps the open gate in the state, and the container as it was."""
    gate = GateProvider()
    kept = gate.check({}, {"node": "node-1-1", "revision": "6", "stack": "{}", "is_due": True}).inputs
    assert gate.diff("gate-node-1-1", kept, kept).changes
    kept = gate.check({}, {"node": "node-1-1", "revision": "6", "stack": "{}"}).inputs
    assert not gate.diff("gate-node-1-1", kept, kept).changes


def test_what_a_refresh_noted_asks_for_an_update(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(providers, "_has_problems", lambda _props: False)
    provider = ConvergenceProvider()
    assert not provider.diff("c", PROPS, PROPS).changes
    assert provider.diff("c", {**PROPS, "drift": ["node-1: hz is 10, declared 20"]}, PROPS).changes


@pytest.mark.parametrize("found", [(), ("node-1: hz is 10, declared 20",)])
def test_a_refresh_keeps_everything_and_notes_the_drift_of_now(found: tuple[str, ...], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gather, "describe_drift", lambda _access: found)
    outs = ConvergenceProvider().read("c", {**PROPS, "drift": ["an old one"]}).outs
    assert outs == PROPS | ({"drift": list(found)} if found else {})


def test_a_stack_that_does_not_answer_is_noted_and_fails_no_refresh() -> None:
    access = Access.model_validate({"inventory": inventory_of("standalone"), "credentials": {"passwords": {"admin": "x"}}})
    silent = access.inventory.nodes[0].model_copy(update={"host_port": 1})
    gone = access.model_copy(update={"inventory": access.inventory.model_copy(update={"nodes": (silent,)})})
    (noted,) = gather.describe_drift(gone)
    assert "no node answers" in noted
