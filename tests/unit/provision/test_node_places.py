"""Nodes stay where they are until their host is to be empty or lost, and a change that needs an absent host is refused."""

from dataclasses import replace
from typing import Any

import pytest

from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundVolume
from topologies.errors import CheckFailed
from topologies.plan.addresses import addressing
from topologies.plan.nodes import PLACES_LABEL, make_plan, written_places
from topologies.plan.placement import place_nodes
from topologies.provision.preflight.node_places import Placement, missing_hosts, placement, present_places
from topologies.spec.fields.stack import Spec

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abcd", start=1)}
THREE = {name: HOSTS[name] for name in "abc"}


def spec(hosts: dict[str, Any] = THREE, **fields: Any) -> Spec:
    return Spec.model_validate({"topology": "cluster", "tls": "required", "hosts": hosts, **fields})


BEFORE = place_nodes(spec())
DRAINED: dict[str, Any] = {**THREE, "a": {**HOSTS["a"], "drained": True}}


def test_without_a_change_nothing_moves_and_absent_hosts_do_not_matter() -> None:
    for absent in ((), ("b",)):
        assert placement(spec(), "shop", BEFORE, absent) == Placement(BEFORE)


def test_only_the_nodes_of_a_drained_host_move() -> None:
    found = placement(spec(DRAINED), "shop", BEFORE)
    assert not found.problems
    assert set(found.moved_from.values()) == {"a"}
    assert len(found.moved_from) == list(BEFORE.values()).count("a")


def test_a_drained_host_that_is_empty_is_not_missed() -> None:
    moved = placement(spec(DRAINED), "shop", BEFORE).places
    assert placement(spec(DRAINED), "shop", moved, absent=["a"]) == Placement(moved)


def test_a_lost_host_is_missed_until_it_is_forgotten() -> None:
    (problem,) = placement(spec(DRAINED), "shop", BEFORE, absent=["a"]).problems
    assert "`redis-topologies hosts forget a --stack shop`" in str(problem)
    found = placement(spec(DRAINED), "shop", BEFORE, absent=["a"], forgotten=["a"])
    assert (found.problems, found.moved_from, "a" in found.places.values()) == ((), {}, False)


@pytest.mark.parametrize(
    ("changed", "absent", "reason"),
    [
        (spec(shards=5), ["b"], "nodes join, leave and move only while all hosts answer"),
        (spec({name: HOSTS[name] for name in "bcd"}), [], "host a is not in the spec any more and still has nodes"),
    ],
)
def test_what_cannot_be_done_now_is_refused_with_the_way_out(changed: Spec, absent: list[str], reason: str) -> None:
    (problem,) = placement(changed, "shop", BEFORE, absent).problems
    assert str(problem).startswith(reason)


def test_a_host_under_another_name_still_has_its_nodes() -> None:
    """Its containers are seen under the new name, and the carriers have the old one."""
    renamed = {"b": HOSTS["b"], "c": HOSTS["c"], "x": HOSTS["a"]}
    plan = make_plan(spec(), "shop", addressing(7), "me")
    seen = {"a": "x"}
    containers = [
        FoundContainer(
            node.container, node.labels, "", frozenset(), True, docker_host=seen.get(node.docker_host, node.docker_host)
        )
        for node in plan.nodes
    ]
    state = EngineState(
        "", containers=(*containers, FoundContainer(plan.carrier, plan.carrier_labels, "", frozenset(), running=False))
    )
    assert present_places("shop", "me", state, renamed) == BEFORE
    moved = {**BEFORE, (1, 1): "b"}
    labels = {**plan.carrier_labels, PLACES_LABEL: written_places(moved)}
    state = EngineState("", containers=(*containers, FoundContainer(plan.carrier, labels, "", frozenset(), running=False)))
    assert present_places("shop", "me", state, (*"abcx",))[1, 1] == "x", "a move that was interrupted: what is seen counts"


def test_data_without_a_copy_does_not_move() -> None:
    single = spec(replicas=0)
    (problem,) = placement(spec(DRAINED, replicas=0), "shop", place_nodes(single)).problems
    assert "add a replica first" in str(problem)


ZONES = {name: {**host, "zone": "x" if name in "ab" else "y"} for name, host in THREE.items()}


@pytest.mark.parametrize("hosts", [HOSTS, ZONES], ids=["another host", "zones"])
def test_the_data_of_a_stack_that_is_down_stays_where_it_is_until_it_is_up_again(hosts: dict[str, Any]) -> None:
    """A moved node starts empty, and could sync from an older copy."""
    assert placement(spec(hosts), "shop", BEFORE).moved_from
    for running in (set(), {(1, 1)}):
        assert placement(spec(hosts), "shop", BEFORE, running=running) == Placement(BEFORE)
        (problem,) = placement(spec(DRAINED), "shop", BEFORE, running=running).problems
        assert str(problem).startswith("host a has data of nodes that do not run")
    assert placement(spec(hosts), "shop", {}, running=()).places == place_nodes(spec(hosts)), "a new stack"


def test_no_node_goes_to_an_added_host_that_does_not_answer() -> None:
    """The node would be removed from its current host, and could not start on the new one."""
    assert placement(spec(HOSTS), "shop", BEFORE, absent=["d"]) == Placement(BEFORE)
    drained = {**HOSTS, "a": {**HOSTS["a"], "drained": True}}
    (problem,) = placement(spec(drained), "shop", BEFORE, absent=["d"]).problems
    assert "wait for d" in str(problem)


def test_a_drained_host_that_is_off_is_missed_only_when_the_others_lack_data() -> None:
    moved = placement(spec(DRAINED), "shop", BEFORE).places
    assert missing_hosts(spec(DRAINED), moved, ["a"]) == []
    assert missing_hosts(spec(), moved, ["a"]) == ["a"]
    assert missing_hosts(spec(DRAINED), {}, ["a"]) == [], "a new stack"
    assert missing_hosts(spec(DRAINED, replicas=0), {}, ["a"]) == ["a"]
    seen = {place: host for place, host in BEFORE.items() if host != "a"}
    assert missing_hosts(spec(DRAINED), seen, ["a"]) == ["a"]


def test_an_added_host_gets_its_share() -> None:
    found = placement(spec(HOSTS), "shop", BEFORE)
    assert list(found.places.values()).count("d") == len(found.moved_from) == 1


def test_after_down_nodes_start_where_their_data_is() -> None:
    """Maintenance has shuffled them, so that a new stack would have other places."""
    moved = placement(spec(DRAINED), "shop", BEFORE).places
    plan = make_plan(spec(), "shop", addressing(7), "me", places=moved)
    kept = tuple(FoundVolume(node.volume, node.labels, docker_host=node.docker_host) for node in plan.nodes)
    assert moved != BEFORE
    assert present_places("shop", "me", EngineState("", volumes=kept), "abc") == moved
    assert present_places("shop", "someone else", EngineState("", volumes=kept), "abc") == {}
    twice = (*kept, replace(kept[0], docker_host="a" if kept[0].docker_host != "a" else "b"))
    with pytest.raises(CheckFailed, match="which is newer cannot be told from here"):
        present_places("shop", "me", EngineState("", volumes=twice), "abc")
