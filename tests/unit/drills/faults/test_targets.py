"""Which nodes the words for targets mean."""

import random

from tests.unit.drills.stacks import inventory
from topologies.drills.faults.targets import Roles, choose_targets

CHANCE = random.Random(5)  # noqa: S311 - choices that repeat


def voters(topology: str, primaries: dict[int, str]) -> set[str]:
    found = choose_targets("majority of voters", Roles(inventory(topology), primaries), CHANCE)
    assert len(found) == 2
    return {entry.name for entry in found}


def test_voters_are_the_sentinels_if_there_are_any_and_else_the_primaries() -> None:
    assert voters("sentinel", {1: "node-1"}) < {"sentinel-1", "sentinel-2", "sentinel-3"}
    assert voters("cluster", {1: "node-1-2", 2: "node-2-1", 3: "node-3-1"}) < {"node-1-2", "node-2-1", "node-3-1"}


def test_a_shard_as_a_target_is_all_of_its_nodes_and_no_sentinel() -> None:
    cluster, sentinel = inventory("cluster"), inventory("sentinel")
    found = choose_targets("shard", Roles(cluster, {1: "node-1-1", 2: "node-2-1", 3: "node-3-1"}), CHANCE)
    assert len({node.shard for node in found}) == 1
    assert len(found) == 2
    found = choose_targets("shard", Roles(sentinel, {1: "node-1"}), CHANCE)
    assert [node.name for node in found] == ["node-1", "node-2", "node-3"]
