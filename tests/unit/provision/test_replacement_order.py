"""The order in which existing nodes are replaced, and the identity that they record on their volumes."""

import dataclasses
import itertools

import pytest

from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundVolume
from topologies.docker.volumes.volume_files import was_primary
from topologies.plan.addresses import addressing
from topologies.plan.nodes import Plan, PlannedNode, make_plan
from topologies.provision.preflight.existing_nodes import ShapeChange
from topologies.provision.preflight.replacement_order import changes_engine, joining_problem, replacement_order
from topologies.spec.fields.stack import Spec

OLD, NEW, BROKEN = "sha256:old", "sha256:new", "sha256:broken"


def plan_of(topology: str, **fields: object) -> Plan:
    return make_plan(Spec.model_validate({"topology": topology, **fields}), "shop", addressing(7))


def engine_with(plan: Plan, primaries: tuple[str, ...] = (), images: dict[str, str] | None = None, down: str = "") -> EngineState:
    """All containers have the old image, except those in `images` (node -> image id); the node `down` is stopped."""
    containers = tuple(
        FoundContainer(node.container, {}, (images or {}).get(node.name, OLD), frozenset(), node.name != down)
        for node in plan.nodes
    )
    return EngineState("", containers, images={plan.image: NEW}, primaries=frozenset(f"redis-shop-{name}" for name in primaries))


def order_of(plan: Plan, state: EngineState) -> list[str]:
    return [name.removeprefix("redis-shop-") for name in replacement_order(plan, state)]


def test_replicas_come_before_primaries_by_the_role_of_now() -> None:
    plan = plan_of("cluster")
    state = engine_with(plan, primaries=("node-1-1", "node-2-2", "node-3-1"))
    assert order_of(plan, state) == ["node-1-2", "node-2-1", "node-3-2", "node-1-1", "node-2-2", "node-3-1"]


@pytest.mark.parametrize("replicas", [1, 2])
@pytest.mark.parametrize("promoted", list(itertools.product((1, 2), repeat=3)))
def test_neighbours_are_never_of_one_shard(replicas: int, promoted: tuple[int, ...]) -> None:
    plan = plan_of("cluster", replicas=replicas)
    primaries = tuple(f"node-{shard}-{member}" for shard, member in enumerate(promoted, start=1))
    order = order_of(plan, engine_with(plan, primaries))
    assert set(order[-3:]) == set(primaries)
    shards = [name.split("-")[1] for name in order]
    assert all(a != b for a, b in itertools.pairwise(shards))


def test_sentinels_come_after_all_data_nodes() -> None:
    plan = plan_of("sentinel")
    order = order_of(plan, engine_with(plan, primaries=("node-2",)))
    assert order == ["node-3", "node-1", "node-2", "sentinel-1", "sentinel-2", "sentinel-3"]


def test_a_node_that_failed_to_come_back_is_replaced_before_any_other() -> None:
    plan = plan_of("cluster")
    primaries = ("node-1-1", "node-2-1", "node-3-1")
    assert order_of(plan, engine_with(plan, primaries, images={"node-2-2": BROKEN}))[0] == "node-2-2"
    assert order_of(plan, engine_with(plan, primaries, down="node-3-1"))[0] == "node-3-1"


def test_another_image_or_other_modules_are_another_engine() -> None:
    plan = plan_of("sentinel")
    as_planned = engine_with(plan, images=dict.fromkeys((node.name for node in plan.nodes), NEW))
    assert not changes_engine(plan, as_planned)
    assert not changes_engine(plan_of("sentinel", limits={"cpus": 1}), as_planned)
    assert changes_engine(plan, engine_with(plan, images={"node-2": NEW}))
    assert changes_engine(plan_of("sentinel", engine={"modules": ["/own.so"]}), as_planned)


def volumes_of(plan: Plan, unused: tuple[str, ...] = ()) -> tuple[FoundVolume, ...]:
    """Volumes of all nodes; those of data nodes were used, but for `unused`."""
    return tuple(
        FoundVolume(node.volume, {}, {} if node.is_sentinel or node.name in unused else {"node": node.name})
        for node in plan.nodes
    )


def refused(plan: Plan, joining: tuple[PlannedNode, ...] = (), volumes: tuple[FoundVolume, ...] = ()) -> str:
    return joining_problem(ShapeChange(joining), dataclasses.replace(engine_with(plan), volumes=volumes)) or ""


def test_an_image_is_not_changed_in_the_same_up_in_which_nodes_join() -> None:
    plan = plan_of("cluster", shards=4)
    new = tuple(node for node in plan.nodes if node.shard == 4)
    assert refused(plan, new).startswith("node-4-1, node-4-2 would join in the same `up` in which other containers get")
    emptied = volumes_of(plan, unused=("node-4-1", "node-4-2"))
    assert refused(plan, new, emptied), "they left once, and come back as new nodes"
    sentinels = plan_of("sentinel")
    assert "sentinel-1" in refused(sentinels, tuple(node for node in sentinels.nodes if node.is_sentinel))


@pytest.mark.parametrize("topology", ["replication", "sentinel", "cluster"])
def test_an_image_change_that_was_interrupted_between_two_containers_goes_on(topology: str) -> None:
    plan = plan_of(topology)
    for node in plan.nodes:
        assert refused(plan, (node,), volumes_of(plan)) == ""
    assert refused(plan) == ""


@pytest.mark.parametrize(
    ("topology", "noted", "expected"),
    [
        ("cluster", "a1 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-5460\nvars currentEpoch 6", True),
        ("cluster", "a1 10.0.0.1:6379@16379 myself,master - 0 0 1 connected\n", False),
        ("cluster", "a1 10.0.0.1:6379@16379 myself,slave b1 0 0 1 connected\nb1 x master - 0 0 2 connected 0-9", False),
        ("sentinel", "include /config/data/declared.conf\n", True),
        ("replication", "replicaof 10.0.0.2 6379\ninclude x\n", False),
        ("replication", "", False),
    ],
)
def test_the_role_is_read_from_the_servers_own_file(topology: str, noted: str, expected: bool) -> None:
    assert was_primary(topology, noted) is expected


def test_a_node_on_a_host_with_another_image_store_has_not_failed() -> None:
    plan = plan_of("replication")
    state = engine_with(plan, ("node-1",), images={"node-1": "sha256:there", "node-2": NEW, "node-3": NEW})
    assert order_of(plan, dataclasses.replace(state, same_image={"sha256:there": NEW}))[-1] == "node-1"
