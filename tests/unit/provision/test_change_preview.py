"""What the preview of a change of topology says and refuses, from hand-written states."""

from contextlib import nullcontext
from dataclasses import replace
from typing import cast

import pytest
from docker import DockerClient

from tests.unit.observations import formed, inventory_of, observed, replicated, silent, watched
from tests.unit.provision.test_conflicts import engine_with, plan_of, standing
from topologies.docker.engine.engine_state import FoundVolume
from topologies.health.observing.observation import NodeState, Observation
from topologies.plan.nodes import Plan
from topologies.provision.preflight import change_preview
from topologies.provision.preflight.change_preview import ChangePreview, moves_slots, preview_nodes
from topologies.provision.preflight.existing_nodes import ShapeChange, shape_change
from topologies.servers.node_connections import endpoint
from topologies.stack import consent
from topologies.stack.inventory import Access


def shape(before: Plan, after: Plan) -> ShapeChange:
    return shape_change(after, engine_with(after, containers=standing(before)))


def cluster_seen(shards: int) -> Observation:
    inventory = inventory_of("cluster", shards=shards)
    return observed(inventory, formed(inventory))


def test_new_shards_are_named_and_move_slots() -> None:
    before, after = plan_of(shards=3), plan_of(shards=4)
    found = preview_nodes(after, shape(before, after), cluster_seen(3))
    assert found == ChangePreview(("node-4-1, node-4-2 join",))
    assert moves_slots(after, shape(before, after), cluster_seen(3))


def test_one_replica_more_tells_what_it_copies_and_moves_no_slot() -> None:
    before, after = plan_of("replication", replicas=1), plan_of("replication", replicas=2)
    inventory = inventory_of("replication", replicas=1)
    seen = observed(inventory, replicated(inventory))
    assert preview_nodes(after, shape(before, after), seen).lines == (
        "node-3 joins",
        "node-3 copies its primary's data, at most 976.6 KiB",
    )
    assert not moves_slots(after, shape(before, after), seen)


def test_a_primary_that_leaves_is_named_with_its_successor() -> None:
    before, after = plan_of("sentinel", replicas=2), plan_of("sentinel", replicas=1)
    inventory = inventory_of("sentinel", replicas=2)
    found = preview_nodes(after, shape(before, after), observed(inventory, watched(inventory, "node-3")))
    assert found.lines[0] == "node-3 leaves"
    assert found.lines[1].endswith("takes over from node-3, which leaves")
    assert found.losses == ()


def test_what_could_be_lost_is_told_apart_from_what_cannot_be_done() -> None:
    before, after = plan_of("replication", replicas=2), plan_of("replication", replicas=1)
    inventory = inventory_of("replication", replicas=2)
    states = replicated(inventory, "node-3")
    states |= {name: cut_off(states[name]) for name in ("node-1", "node-2")}
    found = preview_nodes(after, shape(before, after), observed(inventory, states))
    assert found.problems == ()
    assert found.losses == (
        "node-3 is primary and would leave without a synced successor: node-1, node-2 have no connection to it",
    )


def test_a_lost_replica_is_recreated_before_it_is_decided_whether_another_can_leave() -> None:
    before, after = plan_of("replication", replicas=2), plan_of("replication", replicas=1)
    inventory = inventory_of("replication", replicas=2)
    seen = observed(inventory, replicated(inventory) | {"node-2": silent("node-2")})
    assert preview_nodes(after, shape(before, after), seen).losses
    found = preview_nodes(after, replace(shape(before, after), joining=(after.data_nodes[1],)), seen)
    assert (found.problems, found.losses) == ((), ())
    assert found.lines[-1] == "whether nodes can leave is checked after node-2 got a role"


def cut_off(state: NodeState) -> NodeState:
    assert state.info is not None
    return replace(state, info=replace(state.info, replication=replace(state.info.replication, link_up=False)))


def test_when_no_server_answers_growth_is_decided_later_and_leaving_is_refused() -> None:
    three, four = plan_of(shards=3), plan_of(shards=4)
    inventory = inventory_of("cluster", shards=3)
    nobody = observed(inventory, {name: silent(name) for name in (node.name for node in inventory.nodes)})
    grows = preview_nodes(four, shape(three, four), nobody)
    assert grows.problems == ()
    assert grows.lines[1].startswith("what moves is not known yet, because no server answers (nothing listens for node-1-1)")
    (problem,) = preview_nodes(three, shape(four, three), nobody).problems
    assert "not known whether nodes can leave" in problem.text


def test_servers_are_asked_where_they_are_with_the_certificates_that_they_trust(monkeypatch: pytest.MonkeyPatch) -> None:
    files = {"data/admin.password": "secret\n", "data/ca.crt": "certificates"}
    hosts = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
    plan, asked = plan_of(shards=3, tls="required", hosts=hosts), []

    def connect(access: Access) -> nullcontext[None]:
        asked.append(access)
        return nullcontext()

    monkeypatch.setattr(change_preview, "read_file", lambda *words: files[words[-1]])
    monkeypatch.setattr(change_preview, "Fleet", connect)
    monkeypatch.setattr(change_preview, "observe_fleet", lambda _fleet, _inventory: cluster_seen(3))
    containers = tuple(replace(one, docker_host="c", endpoints={6380: ("10.0.0.3", 7000)}) for one in standing(plan))
    state = engine_with(plan, containers=containers, volumes=(FoundVolume(plan.config_volume, {}),))
    assert change_preview.data_refusal(cast(DockerClient, None), state, plan, ()) is None
    (access,) = asked
    assert (access.credentials.password("admin"), access.inventory.ca) == ("secret", "certificates")
    assert {endpoint(node) for node in access.inventory.nodes} == {("10.0.0.3", 7000)}


@pytest.mark.parametrize("has_agreed", [False, True])
def test_the_only_copy_is_replaced_with_the_consent_of_one_update(has_agreed, monkeypatch):
    plan = plan_of(topology="standalone", persistence={"policy": "none"})
    inventory = inventory_of("standalone")
    node = replicated(inventory)["node-1"]
    in_memory = replace(node, info=replace(node.info, keys=5), forgets_at_stop=True)
    monkeypatch.setenv(consent.VARIABLE, plan.stack if has_agreed else "another")
    monkeypatch.setattr(change_preview, "read_file", lambda *_: "secret")
    monkeypatch.setattr(change_preview, "Fleet", lambda _: nullcontext())
    monkeypatch.setattr(change_preview, "observe_fleet", lambda *_: observed(inventory, {"node-1": in_memory}))
    state = engine_with(plan, containers=standing(plan), volumes=(FoundVolume(plan.config_volume, {}),))
    refusal = change_preview.data_refusal(None, state, plan, [plan.nodes[0].container])
    assert refusal is None if has_agreed else "would lose its 5 keys" in refusal.text


@pytest.mark.parametrize(("last_shards", "blocking"), [(3, ["node-1-1", "node-1-2"]), (4, [])], ids=["unfinished", "new"])
def test_only_an_unfinished_change_of_shards_may_create_a_lost_shard(last_shards, blocking) -> None:
    after, inventory = plan_of(shards=3), inventory_of("cluster", shards=4)
    lost = tuple(node for node in after.data_nodes if node.shard == 1)
    change = replace(shape(plan_of(shards=4), after), joining=lost, shards=last_shards)
    seen = observed(inventory, formed(inventory) | {node.name: silent(node.name) for node in lost})
    assert change_preview.blocking_nodes(after, change, seen) == blocking
    assert change_preview.blocking_nodes(after, change, cluster_seen(4)) == []
