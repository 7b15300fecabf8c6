"""Which shards have lost every copy, and what `status` advises then."""

from dataclasses import replace

import pytest

from tests.unit.cluster_views import formed, refresh
from tests.unit.observations import blank, inventory_of, observed, replica
from topologies.backup.docker_objects import home_volume
from topologies.docker.volumes.node_volumes import Volume
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.diagnosing.lost_shards import continued_restore, lost_shards
from topologies.health.observing.backups import BACKUP_HOME
from topologies.health.observing.facts import Facts

RESTORE = "redis-topologies restore --stack shop"
FROM_OLD = "redis-topologies restore --stack old --into shop"
UP = "redis-topologies up --stack shop"
SHARD_2 = ("node-2-1", "node-2-2")


def numbers(cluster, gone=()):
    return [shard.number for shard in lost_shards(cluster.observe(), cluster.inventory, gone)]


def without(*names):
    cluster = formed()
    for name in names:
        cluster.members[name].up = False
    return cluster


def test_silent_nodes_are_lost_only_with_their_volumes():
    assert numbers(without(*SHARD_2)) == []
    assert numbers(without(*SHARD_2), gone=["node-2-1"]) == []
    assert numbers(without(*SHARD_2), gone=SHARD_2) == [2]


def test_a_shard_is_lost_when_its_last_node_comes_back_blank():
    cluster = formed()
    cluster.wipe("node-2-1")
    assert numbers(cluster) == []
    cluster.wipe("node-2-2")
    assert numbers(cluster) == [2]
    for name in cluster.members:
        cluster.wipe(name)
    assert numbers(cluster) == [1, 2, 3]


@pytest.mark.parametrize("other_slots", [((5461, 16383),), ((5461, 16000),)], ids=["served", "unassigned"])
def test_an_emptied_shard_has_lost_nothing(other_slots):
    cluster = formed()
    cluster.members["node-2-1"].slots, cluster.members["node-3-1"].slots = other_slots, ()
    cluster.members["node-3-2"].primary_id = None
    refresh(cluster)
    assert numbers(cluster) == []


def test_without_shards_one_copy_of_any_age_is_enough():
    inventory = inventory_of("replication", replicas=1)
    all_blank = {node.name: blank(node.name) for node in inventory.data_nodes}
    assert len(lost_shards(observed(inventory, all_blank), inventory)) == 1
    stale = all_blank | {"node-2": replica("node-2", inventory.node("node-1").address, keys=5, up=False)}
    assert lost_shards(observed(inventory, stale), inventory) == ()


@pytest.mark.parametrize(
    ("has_backups", "commands"),
    [
        (True, ["restore --stack shop --rebuild --shard 2", "up --stack shop --accept-loss"]),
        (False, ["up --stack shop --accept-loss"]),
    ],
)
def test_the_only_advice_is_to_restore_or_to_give_the_data_up(has_backups, commands):
    cluster = without(*SHARD_2)
    seen = cluster.observe()
    seen = replace(seen, nodes=tuple(replace(node, volume=Volume(is_gone=node.name in SHARD_2)) for node in seen.nodes))
    judged = diagnose(Facts(cluster.inventory, seen, may_have_backups=has_backups))
    assert judged.line.startswith("down: no copy of the data of shard 2 is left")
    assert [step.command().removeprefix("redis-topologies ") for step in judged.advice] == commands


@pytest.mark.parametrize(("closed", "option"), [(SHARD_2, " --shard 2"), (("node-1-1", *SHARD_2, "node-3-2"), "")])
def test_an_unfinished_restore_of_one_shard_is_continued_for_that_shard_alone(closed, option):
    cluster = formed()
    seen = cluster.observe()
    seen = replace(seen, nodes=tuple(replace(node, closed_for="b") if node.name in closed else node for node in seen.nodes))
    assert [step.command() for step in continued_restore(seen, cluster.inventory, True)] == [f"{RESTORE}{option}"]
    by_hand, abandon = continued_restore(seen, cluster.inventory, has_backups=False)
    assert (by_hand.is_runnable, abandon.command()) == (False, f"{RESTORE} --abandon")


@pytest.mark.parametrize(
    ("closed_for", "commands"),
    [
        ("20261230T164900.971Z", [f"{RESTORE} --backup 20261230T164900.971Z"]),
        ("last-look-before-20261230T164900.971Z", [f"{RESTORE} --backup 20261230T164900.971Z"]),
        ("keys-of-20261230T164900.971Z", [f"{RESTORE} --backup 20261230T164900.971Z"]),
        ("archive-1798649335", [f"{RESTORE} --at 1798649335"]),
        ("files-0123456789ab", ["", RESTORE]),
        ("keys-of-20261230T164900.971Z@old", [f"{FROM_OLD} --backup 20261230T164900.971Z"]),
        ("archive-1798649335@old", [f"{FROM_OLD} --at 1798649335"]),
        ("archive-1798649335@old:a1e801ba2048", [f"{FROM_OLD} --at 1798649335 --owner a1e801ba2048"]),
    ],
)
def test_an_unfinished_restore_is_continued_with_the_data_that_was_chosen(closed_for, commands):
    cluster = formed()
    seen = cluster.observe()
    seen = replace(seen, nodes=tuple(replace(node, closed_for=closed_for) for node in seen.nodes))
    assert [step.command() for step in diagnose(Facts(cluster.inventory, seen)).advice] == commands


@pytest.mark.parametrize(
    ("closed_for", "has_backups", "commands"),
    [
        ("backup-of-old", True, [UP]),
        ("backup-of-old", False, [UP]),
        ("20261230T164900.971Z", True, [f"{RESTORE} --backup 20261230T164900.971Z", UP]),
        ("20261230T164900.971Z", False, [UP, "", f"{RESTORE} --abandon"]),
        ("20261230T164900.971Z@old", False, [UP, f"{FROM_OLD} --backup 20261230T164900.971Z"]),
        ("20261230T164900.971Z@other", True, [f"{FROM_OLD.replace('old', 'other')} --backup 20261230T164900.971Z"]),
        ("files-0123456789ab", False, ["", f"{RESTORE} --abandon --accept-loss"]),
        ("archive-1798649335", True, [f"{RESTORE} --at 1798649335"]),
    ],
)
def test_up_continues_the_restore_that_a_spec_asks_for(closed_for, has_backups, commands):
    seen = formed().observe()
    seen = replace(seen, nodes=tuple(replace(node, closed_for=closed_for) for node in seen.nodes))
    inventory = inventory_of("cluster", shards=3, replicas=1, restore_from={"stack": "old"})
    assert [step.command() for step in continued_restore(seen, inventory, has_backups)] == commands


def test_backups_are_looked_for_where_they_leave_their_password():
    assert BACKUP_HOME.format(stack="shop") == home_volume("shop")
