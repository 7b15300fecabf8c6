"""The gate before a replacement, in an update in which nodes leave as well. No server and no engine is asked."""

import json
from collections.abc import Callable, Collection
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from tests.unit.observations import (
    PRIMARY,
    blank,
    blank_member,
    formed,
    identifier,
    inventory_of,
    observed,
    sentinel,
    server,
    watched,
    with_line,
)
from topologies.errors import CheckFailed
from topologies.health.observing.observation import NodeState, Observation
from topologies.operations.converge import replacement_gate, temporary_replicas, wait_until_settled
from topologies.plan.nodes import TEMPORARY_REPLICA
from topologies.providers import GateProvider
from topologies.stack.inventory import Inventory

States = dict[str, NodeState]


class Engine:
    """Containers of nodes: all exist, and those called in `temporary` are temporary replicas."""

    temporary: Collection[str] = ()
    stopped: Collection[str] = ()

    def __init__(self, inventory: Inventory) -> None:
        self.inventory = inventory

    def inspect(self, node: Any) -> dict[str, Any]:
        labels = {TEMPORARY_REPLICA: "yes"} if node.name in self.temporary else {}
        return {"Config": {"Labels": labels}, "State": {"Status": "exited" if node.name in self.stopped else "running"}}

    def last_words(self, _: Any) -> str:
        return "nothing"


class Links:
    """A fleet that asks nobody."""

    def __init__(self, access: Any, *_: Any) -> None:
        self.access = access

    def __enter__(self) -> "Links":
        return self

    def __exit__(self, *_: object) -> None:
        return None


Gate = Callable[..., list[str]]


@pytest.fixture
def gate(monkeypatch: pytest.MonkeyPatch) -> Gate:
    """Goes through the gate of a node; returns the names of the nodes among which it was done."""

    def go(name: str, declared: Inventory, larger: Inventory, states: States, temporary: Collection[str] = ()) -> list[str]:
        asked: list[str] = []

        def look(_fleet: object, inventory: Inventory) -> Observation:
            asked[:] = [node.name for node in inventory.nodes]
            return observed(inventory, states)

        for module in (replacement_gate, wait_until_settled):
            monkeypatch.setattr(module, "observe_fleet", look)
        for module in (replacement_gate, temporary_replicas):
            monkeypatch.setattr(module, "Fleet", Links)
            monkeypatch.setattr(module, "Containers", Engine)
            monkeypatch.setattr(module, "reach_shape", lambda *_, **__: None)
        monkeypatch.setattr(replacement_gate, "switch_encryption", lambda *_: False)
        monkeypatch.setattr(wait_until_settled, "PATIENCE_SECONDS", -1)
        monkeypatch.setattr(wait_until_settled, "SilentNodes", lambda *_, **__: SimpleNamespace(check=lambda *_, **__: None))
        monkeypatch.setattr(Engine, "temporary", temporary)
        names = {node.name for node in declared.nodes}
        leaving = [node.model_dump() for node in larger.nodes if node.name not in names]
        # Planned and found, they differ where the container tells less.
        surge = [{**node, "host_port": 1} for node in leaving if node["member"] == 3] if declared.spec["change"]["surge"] else []
        stack = {"inventory": declared.model_dump(), "credentials": {"app": "x"}, "leaving": leaving, "surge": surge, "image": ""}
        provider = GateProvider()
        inputs = provider.check({}, {"node": name, "container": name, "is_due": True, "stack": json.dumps(stack)}).inputs
        provider.update("gate", {}, inputs)
        return asked

    return go


@pytest.mark.parametrize("temporary", [(), ("node-1-3", "node-2-3", "node-3-3")])
def test_a_replica_that_leaves_takes_the_place_of_a_temporary_one(temporary: Collection[str], gate: Gate) -> None:
    """Its name is that of the planned temporary replica, so the gate took the user's own replica for a stranger."""
    declared = inventory_of("cluster", replicas=1, change={"surge": True})
    larger = inventory_of("cluster", replicas=2)
    among = gate("node-1-2", declared, larger, formed(larger), temporary)
    assert sorted(among) == sorted(node.name for node in larger.nodes)


def left_cluster(larger: Inventory, declared: Inventory, *, reset: bool) -> States:
    """A cluster that has forgotten the nodes which are not declared any more."""
    states = formed(declared)
    for node in larger.nodes:
        if node.name not in states:
            states[node.name] = blank_member(larger, node.name) if reset else formed(larger)[node.name]
    return states


@pytest.mark.parametrize("reset", [True, False])
def test_cluster_nodes_that_have_left_already_are_in_nobodys_way(reset: bool, gate: Gate) -> None:
    """`up` was killed after the convergence and before Pulumi had deleted their containers."""
    declared, larger = inventory_of("cluster"), inventory_of("cluster", shards=4)
    among = gate("node-1-1", declared, larger, left_cluster(larger, declared, reset=reset))
    assert among == [node.name for node in declared.nodes]


def test_cluster_nodes_that_have_not_left_yet_count(gate: Gate) -> None:
    declared, larger = inventory_of("cluster"), inventory_of("cluster", shards=4)
    assert len(gate("node-1-1", declared, larger, formed(larger))) == 8
    failing = {"flags": frozenset({"master", "fail"}), "connected": False}
    states = {name: with_line(one, identifier("node-4-1"), **failing) for name, one in formed(larger).items()}
    del states["node-4-1"]
    with pytest.raises(CheckFailed, match="node-1-1 was not replaced"):  # its slots are served by nobody
        gate("node-1-1", declared, larger, states)


def sees_dead(state: NodeState, addresses: Collection[str]) -> NodeState:
    """The same sentinel; what it lists at these addresses is down."""
    assert state.sentinel is not None
    replicas = (
        replace(entry, flags=entry.flags | {"s_down"}) if entry.address in addresses else entry
        for entry in state.sentinel.replicas
    )
    return replace(state, sentinel=replace(state.sentinel, replicas=tuple(replicas)))


@pytest.mark.parametrize("found", ["left and listed", "left and forgotten", "down"])
def test_replicas_and_sentinels_that_have_left_already_are_in_nobodys_way(found: str, gate: Gate) -> None:
    declared = inventory_of("sentinel", replicas=1, sentinel={"count": 3})
    larger = inventory_of("sentinel", replicas=2, sentinel={"count": 5})
    gone = {node.name for node in larger.nodes} - {node.name for node in declared.nodes}
    assert gone == {"node-3", "sentinel-4", "sentinel-5"}
    states = watched(declared if found == "left and forgotten" else larger)
    for name in gone:
        states[name] = blank(name) if name == "node-3" else sentinel(larger, name, None)
        if found == "down":
            del states[name]
    states = {name: sees_dead(one, {larger.node("node-3").address}) if one.sentinel else one for name, one in states.items()}
    assert gate("node-2", declared, larger, states) == [node.name for node in declared.nodes]
    states["node-2"] = NodeState("node-2", info=server(PRIMARY))
    with pytest.raises(CheckFailed, match="node-1 was not replaced"):
        gate("node-1", declared, larger, states)


def test_a_stopped_node_is_replaced_however_the_others_fare(gate: Gate, monkeypatch: pytest.MonkeyPatch) -> None:
    """Two nodes that cannot start would otherwise wait for each other."""
    inventory = inventory_of("sentinel")
    states = {name: state for name, state in watched(inventory).items() if name not in ("node-2", "node-3")}
    with pytest.raises(CheckFailed, match="node-3 is unreachable"):
        gate("node-2", inventory, inventory, states)
    monkeypatch.setattr(Engine, "stopped", ("node-2", "node-3"))
    assert gate("node-2", inventory, inventory, states) == []
