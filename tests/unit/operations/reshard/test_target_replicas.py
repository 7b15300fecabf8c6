"""Which replica of a failed target may take its place."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from tests.unit.cluster_views import formed, refresh, seen
from topologies.health.observing.observation import NodeState
from topologies.health.observing.slots import cluster_slots
from topologies.operations.reshard.slot_plan import Move
from topologies.operations.reshard.target_replicas import ElectionBar, absent_replicas

SOURCE, TARGET, REPLICA = "node-1-1", "node-2-1", "node-2-2"
MOVE = Move(SOURCE, TARGET, (0,))


def observed(cluster, offset, silent=""):
    """Every node is at `offset`, and the replica is barred."""
    observation, nodes = seen(cluster).observation, []
    for node in observation.nodes:
        info = replace(node.info, replication=replace(node.info.replication, offset=offset))
        me = node.cluster.me
        barred = replace(me, flags=me.flags | {"nofailover"}) if node.name == REPLICA else me
        view = replace(node.cluster, nodes=(barred, *node.cluster.others))
        nodes.append(NodeState(node.name, "silent") if node.name == silent else replace(node, info=info, cluster=view))
    return cluster_slots(replace(observation, nodes=tuple(nodes)), cluster.inventory)


@pytest.fixture
def bar():
    link = MagicMock()
    link.ask.return_value = ["master", 200, []]
    made = ElectionBar(SimpleNamespace(links={TARGET: link, REPLICA: link}), print)
    made.impose(observed(formed(), 100), [TARGET])
    return made


def test_a_replica_may_replace_a_target_that_dies_before_it_has_taken_the_slots(bar):
    assert not bar.lift_where_target_failed(observed(formed(), 100), [MOVE])
    assert bar.lift_where_target_failed(observed(formed(), 100, silent=TARGET), [MOVE])


def test_a_replica_stays_barred_when_the_slots_have_changed_hands_at_an_unknown_offset(bar):
    cluster = formed()
    cluster.members[SOURCE].slots, cluster.members[TARGET].slots = ((1, 5460),), ((0, 0), (5461, 10921))
    refresh(cluster)
    assert not bar.lift_where_target_failed(observed(cluster, 999, silent=TARGET), [MOVE])


@pytest.mark.parametrize(("offset", "may_take_over"), [(199, False), (200, True)])
def test_a_replica_needs_the_offset_after_the_last_migration(bar, offset, may_take_over):
    bar.note_arrival([MOVE])
    assert bar.lift_where_target_failed(observed(formed(), offset, silent=TARGET)) is may_take_over


def test_a_replica_that_has_missed_moved_keys_stays_barred(bar):
    bar.keep([REPLICA])
    assert not bar.lift_where_target_failed(observed(formed(), 999, silent=TARGET))


def test_only_the_replicas_of_targets_have_to_answer():
    cluster = observed(formed(), 100, silent=REPLICA)
    assert list(absent_replicas(cluster, [TARGET])) == [REPLICA]
    assert absent_replicas(cluster, [SOURCE]) == {}


def test_a_replica_that_is_barred_for_other_missing_keys_is_no_copy_and_stays_barred(bar):
    def marked(cluster):
        nodes = tuple(replace(node, missing_keys=5 * (node.name == REPLICA)) for node in cluster.observation.nodes)
        return replace(cluster, observation=replace(cluster.observation, nodes=nodes))

    assert list(absent_replicas(marked(observed(formed(), 100)), [TARGET])) == [REPLICA]
    assert not bar.lift_where_target_failed(marked(observed(formed(), 100, silent=TARGET)))
