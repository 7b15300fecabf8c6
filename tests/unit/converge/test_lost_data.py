"""Which blank nodes get the slots of shards that are gone with their data."""

import pytest

from topologies.converge.lost_data import new_owners
from topologies.health.shards import LiveShard

BACKUP = (((0, 5460),), ((5461, 10921),), ((10922, 16383),))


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
