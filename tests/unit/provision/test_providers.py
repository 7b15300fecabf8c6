"""When the convergence of a stack has something to do, and what it takes a change of topology to be."""

from typing import Any

import pytest

from tests.unit.observations import formed, inventory_of, observed, primary, silent
from topologies.health import gather
from topologies.health.observing.observation import NodeState
from topologies.operations.converge.converge import ConvergeResult
from topologies.operations.converge.leaving_nodes import Change
from topologies.providers import ConvergenceProvider, CredentialsProvider, change_of
from topologies.stack.inventory import Access


def props(shards: int = 3, standing: dict[str, Any] | None = None, topology: str = "cluster") -> dict[str, Any]:
    fields = {"shards": shards} if topology == "cluster" else {}
    inventory = inventory_of(topology, **fields).model_dump(mode="json")
    found = {"standing": standing} if standing is not None else {}
    return {"inventory": inventory, "credentials": {"admin": "x"}, "revisions": {"containers": ["a"]}, **found}


def changes(olds: dict[str, Any], news: dict[str, Any]) -> bool:
    return bool(ConvergenceProvider().diff("id", olds, news).changes)


@pytest.fixture(autouse=True)
def running(monkeypatch: pytest.MonkeyPatch) -> dict[str, NodeState]:
    """The nodes of the stack, healthy unless a test changes them."""
    nodes: dict[str, NodeState] = {}
    for topology in ("cluster", "standalone"):
        inventory = inventory_of(topology)
        states = formed(inventory) if topology == "cluster" else {"node-1": primary("node-1")}
        nodes |= states
    monkeypatch.setattr(gather, "observe_fleet", lambda _fleet, inventory: observed(inventory, nodes))
    monkeypatch.setattr(gather, "settings_drift", lambda *_: ())
    monkeypatch.setattr(gather, "container_drift", lambda _: ())
    return nodes


NODE = inventory_of("cluster", shards=4).node("node-4-1").model_dump()


def test_nothing_to_do_for_a_stack_as_it_was_made() -> None:
    assert not changes(props(standing={"leaving": [], "shards": None}), props(standing={"leaving": [], "shards": 3}))


def test_a_node_that_does_not_run_is_something_to_do_though_nothing_was_changed(running: dict[str, NodeState]) -> None:
    """Else an update would end well over a stack that does not work."""
    for topology, name in (("cluster", "node-1-2"), ("standalone", "node-1")):
        assert not changes(props(topology=topology), props(topology=topology))
        running[name] = silent(name)
        assert changes(props(topology=topology), props(topology=topology))


def test_a_state_of_the_release_that_knew_no_change_of_topology_shows_nothing_to_do() -> None:
    assert not changes(props(), props(standing={"leaving": [], "shards": 3}))


@pytest.mark.parametrize("standing", [{"leaving": [NODE], "shards": 3}, {"leaving": [], "shards": 5}])
def test_what_an_interrupted_change_left_is_something_to_do(standing: dict[str, Any]) -> None:
    assert changes(props(), props(standing=standing))


def test_another_number_of_shards_moves_slots_and_a_first_up_does_not() -> None:
    assert change_of(props(3), props(5)).rebalance
    assert change_of(props(5), props(3)).rebalance
    assert not change_of({}, props(3)).rebalance
    assert not change_of(props(3), props(3, standing={"leaving": [], "shards": 3})).rebalance


def test_a_change_taken_back_after_an_interruption_moves_slots_back() -> None:
    assert change_of(props(5), props(5, standing={"leaving": [], "shards": 3})).rebalance


def test_slots_are_no_matter_where_there_are_none() -> None:
    assert not change_of(props(topology="standalone"), props(topology="replication", standing={"leaving": [], "shards": None}))


def test_nodes_that_leave_are_taken_as_the_program_found_them() -> None:
    change = change_of(props(4), props(3, standing={"leaving": [NODE], "shards": 4}))
    assert [node.name for node in change.leaving] == ["node-4-1"]
    assert not change.accept_loss


def test_sentinels_restart_for_other_authorities_also_when_these_came_while_a_host_was_away(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """They read them only when they start. The restart is left out while a host does not answer."""
    found = ConvergeResult((), 0, observed(inventory_of("standalone"), {"node-1": primary("node-1")}))
    changes: list[Change] = []

    def reshape(_access: Access, change: Change, _report: object) -> ConvergeResult:
        changes.append(change)
        return found

    monkeypatch.setattr("topologies.providers.converge_without", lambda *_: found)
    monkeypatch.setattr("topologies.providers.reshape", reshape)
    monkeypatch.setattr("topologies.providers.mark_left_volumes", lambda *_: None)
    monkeypatch.setattr("topologies.providers.end_with_parent", lambda: None)
    provider, state = ConvergenceProvider(), dict[str, Any]()
    for ca, absent, restarts in (
        ("old", [], False),
        ("old", [], False),
        ("both", [], True),
        ("new", ["b"], None),
        ("new", [], True),
    ):
        news = props(topology="standalone", standing={"absent": absent})
        news["inventory"]["ca"] = ca
        state = provider.update("id", state, news).outs or {}
        assert [change.is_other_trust for change in changes] == ([] if restarts is None else [restarts]), ca
        changes.clear()
    assert state == news | {"version": state["version"]}


def test_a_stack_under_another_name_would_start_without_its_data() -> None:
    inputs = {"users": ["app"], "stack": "shop-dev-cache"}
    check = CredentialsProvider().check
    (failure,) = check(inputs, inputs | {"stack": "shop-prod-cache"}).failures
    assert "shop-dev-cache cannot become shop-prod-cache" in failure.reason
    for before in ({}, {"users": ["app"]}, inputs):  # new, made by the previous release, unchanged
        assert check(before, inputs).failures == []


def test_a_stack_of_an_earlier_release_learns_its_pulumi_stack_without_a_convergence(monkeypatch):
    monkeypatch.setattr("topologies.providers.reshape", lambda *_: pytest.fail("the servers were touched"))
    news = {**props(), "pulumi_stack": "organization/shop/dev"}
    assert changes(props(), news)
    assert ConvergenceProvider().update("id", props(), news).outs == news
