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


def checked(node: str, **inputs: Any) -> dict[str, Any]:
    """The inputs of a gate that Pulumi keeps."""
    return GateProvider().check({}, {"node": node, "container": f"redis-shop-{node}", **inputs}).inputs


def test_a_gate_runs_exactly_when_it_is_due_whatever_the_state_says() -> None:
    """An interrupted update keeps the open gate in the state, and the container as it was."""
    gate, of_earlier_release = GateProvider(), {"node": "node-1-1", "revision": "1"}
    kept = checked("node-1-1", is_due=True, stack="{}")
    assert gate.diff("gate-node-1-1", kept, kept).changes
    kept = checked("node-1-1", is_due=False)
    assert not gate.diff("gate-node-1-1", of_earlier_release, kept).changes
    assert not gate.diff("gate-node-1-1", of_earlier_release, of_earlier_release).changes
    assert gate.create(kept).id == "gate-node-1-1"


def test_a_gate_knows_the_stack_and_keeps_nothing_of_it_in_the_state(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[tuple[Access, str]] = []
    monkeypatch.setattr("topologies.providers.await_turn", lambda access, name, *_: seen.append((access, name)))
    gate = GateProvider()
    kept = checked("node-1-1", is_due=True, stack=json.dumps({**PROPS, "surge": [], "image": ""}))
    assert kept == {"node": "node-1-1", "container": "redis-shop-node-1-1"} == gate.update("gate-node-1-1", {}, kept).outs
    gate.create(checked("node-1-2", is_due=True, stack_of="redis-shop-node-1-1"))
    assert [(access.inventory.stack, name) for access, name in seen] == [("shop", "node-1-1"), ("shop", "node-1-2")]


@pytest.mark.parametrize("inputs", [{}, {"stack_of": "of a gate that is no target"}])
def test_a_gate_that_does_not_know_the_stack_stays_shut(inputs: dict[str, Any]) -> None:
    with pytest.raises(CheckFailed, match="without --target"):
        GateProvider().update("gate-node-1-1", {}, checked("node-1-1", is_due=True, **inputs))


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


def test_what_a_refresh_noted_asks_for_an_update(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(providers, "_has_problems", lambda _props: False)
    provider = ConvergenceProvider()
    assert not provider.diff("c", PROPS, PROPS).changes
    assert provider.diff("c", {**PROPS, "drift": ["node-1: hz is 10, declared 20"]}, PROPS).changes


@pytest.mark.parametrize("found", [(), ("node-1: hz is 10, declared 20",)])
def test_a_refresh_keeps_everything_and_notes_the_drift_of_now(found: tuple[str, ...], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("topologies.providers.describe_drift", lambda _access: found)
    outs = ConvergenceProvider().read("c", {**PROPS, "drift": ["an old one"]}).outs
    assert outs == PROPS | ({"drift": list(found)} if found else {})


def test_a_stack_that_does_not_answer_is_noted_and_fails_no_refresh() -> None:
    access = Access.model_validate({"inventory": inventory_of("standalone"), "credentials": {"passwords": {"admin": "x"}}})
    silent = access.inventory.nodes[0].model_copy(update={"host_port": 1})
    gone = access.model_copy(update={"inventory": access.inventory.model_copy(update={"nodes": (silent,)})})
    (noted,) = gather.describe_drift(gone)
    assert "no node answers" in noted
