"""When blank nodes mean lost data, and which of them get the lost slots."""

from dataclasses import replace

import pytest

from tests.unit.cluster_views import formed
from topologies.health.observing.shards import LiveShard
from topologies.operations.converge import lost_data as module
from topologies.operations.converge.lost_data import DataLost, claim, new_owners, refuse_lost_data, start_empty

BACKUP = (((0, 5460),), ((5461, 10921),), ((10922, 16383),))


def refusal(monkeypatch, wiped, was_up=True, has_backups=True):
    """The error for a cluster whose `wiped` shards came back blank; None if there is none."""
    monkeypatch.setattr(module, "may_have_backups", lambda _: has_backups)
    cluster = formed()
    for node in cluster.inventory.data_nodes:
        if node.shard in wiped:
            cluster.wipe(node.name)
    try:
        return refuse_lost_data(None, cluster.observe(), cluster.inventory, was_up)
    except DataLost as error:
        return error


def test_only_a_new_stack_may_be_blank(monkeypatch):
    assert refusal(monkeypatch, [1, 2, 3], was_up=False) is None
    assert "`redis-topologies restore --stack shop --rebuild`" in str(refusal(monkeypatch, [1, 2, 3]))
    assert "`redis-topologies restore --stack shop --rebuild --shard 2`" in str(refusal(monkeypatch, [2], was_up=False))


def test_without_consent_only_a_total_loss_without_a_backup_starts_empty(monkeypatch):
    said = []
    monkeypatch.setattr(module, "place_blank_nodes", lambda *_: said.append("placed"))
    for error in (refusal(monkeypatch, [1, 2, 3]), refusal(monkeypatch, [2], has_backups=False)):
        with pytest.raises(DataLost, match="up --stack shop --accept-loss"):
            start_empty(None, error, False, said.append)
    assert said == []
    start_empty(None, refusal(monkeypatch, [1, 2, 3], has_backups=False), False, said.append)
    assert said[0].startswith("warning: no copy of the data of the stack is left")
    assert said[1:] == ["placed"]


def shards(*numbers):
    return [LiveShard(number, (f"node-{number}-1", f"node-{number}-2"), ()) for number in numbers]


@pytest.mark.parametrize(
    ("blank", "lost", "owners"),
    [
        ([2], [2], {"node-2-1": 2}),
        ([1, 3], [1, 3], {"node-1-1": 1, "node-3-1": 3}),
        ([1], [2], {"node-1-1": 2}),  # replicas had moved between the shards
        ([1, 2], [2], {"node-2-1": 2}),  # shard 1 had no slots
    ],
)
def test_blank_nodes_get_the_lost_slots_as_the_backup_has_them(blank, lost, owners):
    unserved = tuple(pair for number in lost for pair in BACKUP[number - 1])
    assert new_owners(unserved, shards(*blank), BACKUP) == {name: BACKUP[number - 1] for name, number in owners.items()}


@pytest.mark.parametrize("former", [BACKUP, ()])
def test_slots_that_fit_no_backup_are_shared_evenly(former):
    assert new_owners(((0, 99),), shards(1, 3), former) == {"node-1-1": ((0, 49),), "node-3-1": ((50, 99),)}
    assert new_owners(((5461, 11000),), shards(2), former) == {"node-2-1": ((5461, 11000),)}


def test_a_node_that_still_lists_the_former_owner_unassigns_only_those_slots_first():
    view = formed().observe().of("node-1-2").cluster
    assert claim(((10, 20),), view)[:2] == [("CLUSTER", "DELSLOTSRANGE", 10, 20), ("CLUSTER", "ADDSLOTSRANGE", 10, 20)]
    alone = replace(view, nodes=(view.me,))
    assert claim(((10, 20),), alone) == [("CLUSTER", "ADDSLOTSRANGE", 10, 20), ("CLUSTER", "BUMPEPOCH")]
