"""Which new nodes get the slots of shards that are gone with their data."""

import pytest

from tests.unit.backup.test_backup_parts import CLUSTER_SLOTS, inventory, manifest, record
from topologies.backup.restore.rebuild_lost_nodes import common, new_owners
from topologies.errors import CheckFailed

SHOP = inventory("cluster", replicas=1)
WHOLE = manifest(tuple(record(number, CLUSTER_SLOTS[number - 1]) for number in (1, 2, 3)))


@pytest.mark.parametrize(
    ("missing", "lost", "owners"),
    [
        (["node-2-1", "node-2-2"], [2], {"node-2-1": 2}),
        (["node-1-1", "node-1-2", "node-3-1", "node-3-2"], [1, 3], {"node-1-1": 1, "node-3-1": 3}),
        # node-2-2 had moved to shard 1, which is therefore still served.
        (["node-1-1", "node-1-2", "node-2-1"], [2], {"node-1-1": 2}),
    ],
)
def test_new_nodes_get_the_lost_slots_as_the_backup_has_them(missing: list[str], lost: list[int], owners: dict[str, int]) -> None:
    slots = tuple(pair for shard in lost for pair in CLUSTER_SLOTS[shard - 1])
    expected = {name: CLUSTER_SLOTS[shard - 1] for name, shard in owners.items()}
    assert new_owners(WHOLE, slots, [SHOP.node(name) for name in missing]) == expected


def test_slots_that_have_moved_since_the_backup_are_given_to_nobody() -> None:
    for lost in (((0, 99),), ((5461, 10922), (0, 0)), ((5461, 10921),)):
        with pytest.raises(CheckFailed, match="has other shards than those that were lost"):
            new_owners(WHOLE, lost, [SHOP.node("node-2-1")])


def test_what_ranges_have_in_common() -> None:
    assert common(((0, 10), (20, 30)), ((5, 25),)) == ((5, 10), (20, 25))
    assert common(((0, 10),), ((11, 20),)) == ()
