"""A shard is made of the nodes that serve it now, whatever they were made for."""

from dataclasses import replace

from tests.unit.observations import blank_member, formed, grouped, inventory_of, observed, primary, replicated, with_line
from topologies.health.observing.observation import NodeState
from topologies.health.observing.shards import live_shard_of, live_shards
from topologies.stack.inventory import Inventory

CLUSTER = inventory_of("cluster")


def shards_of(states: dict[str, NodeState], inventory: Inventory = CLUSTER) -> dict[int, tuple[str | None, set[str]]]:
    """Primary and replicas by shard."""
    found = live_shards(observed(inventory, states), inventory)
    return {number: (shard.primary, set(shard.replicas)) for number, shard in found.items()}


def test_a_new_cluster_is_as_it_was_made() -> None:
    assert shards_of(formed(CLUSTER)) == {n: (f"node-{n}-1", {f"node-{n}-2"}) for n in (1, 2, 3)}


def test_after_a_failover_the_roles_are_those_of_now() -> None:
    assert shards_of(formed(CLUSTER, {2: "node-2-2"}))[2] == ("node-2-2", {"node-2-1"})


def test_a_replica_that_became_primary_of_another_shard_counts_to_that_one() -> None:
    """So that a restore of shard 2 does not touch what it serves now."""
    follows = {node.name: f"node-{node.shard}-1" for node in CLUSTER.data_nodes}
    states = grouped(CLUSTER, follows | {"node-1-1": "node-2-2", "node-1-2": "node-2-2", "node-2-2": "node-2-2"})
    assert shards_of(states) == {
        1: ("node-2-2", {"node-1-1", "node-1-2"}),
        2: ("node-2-1", set()),
        3: ("node-3-1", {"node-3-2"}),
    }


def test_shards_that_changed_places_all_over_keep_a_number_of_their_own() -> None:
    follows = {
        "node-1-1": "node-2-2", "node-2-2": "node-2-2", "node-2-1": "node-3-2", "node-3-2": "node-3-2", "node-3-1": "node-3-1",
        "node-1-2": "node-3-1",
    }  # fmt: skip
    found = shards_of(grouped(CLUSTER, follows))
    assert {primary for primary, _ in found.values()} == {"node-2-2", "node-3-2", "node-3-1"}
    assert sum(len(replicas) for _, replicas in found.values()) == 3


def test_a_primary_that_is_down_stays_in_its_shard_without_being_its_primary() -> None:
    follows = {node.name: f"node-{node.shard}-1" for node in CLUSTER.data_nodes}
    states = grouped(CLUSTER, follows | {"node-1-1": "node-2-2", "node-1-2": "node-2-2", "node-2-2": "node-2-2"})
    del states["node-2-2"]
    assert shards_of(states)[1] == (None, {"node-1-1", "node-1-2", "node-2-2"})
    assert shards_of(states)[2] == ("node-2-1", set())


def test_an_old_primary_that_still_claims_its_slots_contradicts_the_new_one() -> None:
    states = formed(CLUSTER, {2: "node-2-2"})
    old = formed(CLUSTER)["node-2-1"]
    shard = live_shards(observed(CLUSTER, states | {"node-2-1": old}), CLUSTER)[2]
    assert set(shard.primaries) == {"node-2-1", "node-2-2"}
    assert shard.primary is None


def test_a_node_that_came_back_empty_waits_in_its_own_shard_and_is_not_its_primary() -> None:
    states = formed(CLUSTER) | {"node-2-2": blank_member(CLUSTER, "node-2-2", "f" * 40)}
    assert shards_of(states)[2] == ("node-2-1", {"node-2-2"})


def test_a_new_shard_without_slots_is_led_by_whom_its_replicas_follow() -> None:
    inventory = inventory_of("cluster", shards=4)
    states = formed(inventory)
    for name in states:
        states[name] = with_line(states[name], "node41".ljust(40, "0"), slots=())
    assert shards_of(states, inventory)[4] == ("node-4-1", {"node-4-2"})


def test_outside_a_cluster_all_nodes_are_one_shard() -> None:
    inventory = inventory_of("replication")
    states = replicated(inventory, "node-2")
    seen = observed(inventory, states)
    assert live_shards(seen, inventory)[1].primary == "node-2"
    two = observed(inventory, states | {"node-1": primary("node-1")})
    assert live_shard_of(two, inventory, "node-1").primary is None
    assert live_shard_of(two, inventory, "node-1").primaries == ("node-1", "node-2")


def test_nobody_answers() -> None:
    states = {name: replace(state, cluster=None, info=None, problem="silent") for name, state in formed(CLUSTER).items()}
    assert shards_of(states)[3] == (None, {"node-3-1", "node-3-2"})
