"""The replicas of a source refuse writes during a move, and are as before afterwards."""

from dataclasses import replace

import pytest

from tests.unit.cluster_views import formed, seen
from tests.unit.fake_connections import FakeFleet
from topologies.health.observing.observation import AWAITING_MARKS, MIN_REPLICAS, NOBODY_HAS
from topologies.health.observing.slots import cluster_slots
from topologies.operations.reshard.source_replicas import hold_replicas, mark_and_release, release_all

SOURCE, REPLICA = "node-1-1", "node-1-2"


def observed(held=""):
    cluster = formed()
    observation = seen(cluster).observation
    nodes = tuple(replace(node, awaits_marks=node.name == held) for node in observation.nodes)
    return cluster_slots(replace(observation, nodes=nodes), cluster.inventory)


@pytest.mark.parametrize("has_taken_over", [False, True])
@pytest.mark.parametrize(("before", "after"), [("0", "0"), ("2", "2"), (str(NOBODY_HAS), "0")])
def test_a_replica_requires_as_many_replicas_as_before_the_move(before, after, has_taken_over):
    fleet = FakeFleet(observed().inventory, {MIN_REPLICAS: before})
    config = fleet.links[REPLICA].config
    for _round in range(2):
        hold_replicas(fleet, observed(), [SOURCE])
        assert int(config[MIN_REPLICAS]) in AWAITING_MARKS

    if has_taken_over:
        mark_and_release(fleet, observed(REPLICA), REPLICA, {})
    else:
        release_all(fleet, observed(REPLICA))

    assert config[MIN_REPLICAS] == after
    assert [name for name, link in fleet.links.items() if link.sent] == [REPLICA]
