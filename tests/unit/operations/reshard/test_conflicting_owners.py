"""Slots that others move, and marks that a failover made wrong."""

from dataclasses import replace

from tests.unit.cluster_views import formed, refresh, seen
from topologies.operations.reshard.conflicting_owners import (
    hidden_importers,
    moved_by_others,
    outdated_marks,
    stranded_slots,
)
from topologies.operations.reshard.journal import JournalEntry
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.replies import SLOT_COUNT, OpenSlot


def test_a_mark_that_names_a_replaced_source_is_outdated() -> None:
    """Seen on Redis 8.0: the importing node kept counting the slot to the dead source, and refused all clients."""
    cluster = formed()
    old, other = cluster.members["node-1-1"], cluster.members["node-3-1"].node_id
    mark = (OpenSlot(7, "importing", old.node_id), OpenSlot(10950, "importing", other))
    assert outdated_marks(seen(cluster, {"node-2-1": mark})) == ()
    new = cluster.members["node-1-2"]
    new.slots, new.primary_id = old.slots, None
    old.up = False
    refresh(cluster)
    assert outdated_marks(seen(cluster, {"node-2-1": mark})) == (("node-2-1", 7),)
    assert outdated_marks(seen(cluster, {"node-2-1": mark, "node-2-2": mark})) == (("node-2-1", 7),), "a replica takes no SETSLOT"


def test_slots_that_somebody_else_moves_meanwhile_are_found() -> None:
    cluster = formed()
    entry = JournalEntry("me", "now", "goal", dict.fromkeys((0, 1, 2), "node-2-1"), dict.fromkeys((0, 1, 2), "node-1-1"))
    assert moved_by_others(seen(cluster), entry, ()) == set(), "they are where they were"
    cluster.members["node-1-1"].slots = ((2, 5460),)
    cluster.members["node-2-1"].slots = ((0, 0), (5461, 10921))
    cluster.members["node-3-1"].slots = ((1, 1), (10922, SLOT_COUNT - 1))
    refresh(cluster)
    assert moved_by_others(seen(cluster), entry, ()) == {1}, "0 is where it goes, 1 is elsewhere"
    marks: dict[str, tuple[OpenSlot, ...]] = {"node-1-1": (OpenSlot(2, "migrating", cluster.members["node-2-1"].node_id),)}
    assert moved_by_others(seen(cluster, marks), entry, (2,)) == {1}, "the mover noted that it opened 2"
    assert moved_by_others(seen(cluster, marks), entry, ()) == {1, 2}


def test_slots_are_stranded_only_when_their_source_has_given_them_up_and_their_target_is_replaced():
    cluster = formed()
    before = seen(cluster).followed_now()
    source, target, successor = (cluster.members[name] for name in ("node-1-1", "node-2-1", "node-2-2"))

    def stranded():
        refresh(cluster)
        return stranded_slots(replace(seen(cluster), followed_before=before), [Move("node-1-1", "node-2-1", (0, 1, 2))])

    source.slots, target.up = ((2, 5460),), False
    assert stranded() == {}, "nobody is elected yet"
    successor.slots, successor.primary_id = target.slots, None
    assert stranded() == {"node-2-2": [0, 1]}
    source.up = False
    assert stranded() == {}, "a silent source may still own them"


def test_a_silent_target_of_valkey_stops_a_move():
    cluster = formed()
    cluster.members["node-2-1"].up = False
    on_redis = seen(cluster)
    engine = on_redis.inventory.engine.model_copy(update={"name": "valkey"})
    on_valkey = replace(on_redis, inventory=on_redis.inventory.model_copy(update={"engine": engine}))

    assert hidden_importers(on_redis, [Move("node-1-1", "node-2-1", (0,))]) == []
    assert hidden_importers(on_valkey, [Move("node-1-1", "node-3-1", (0,))]) == []
    assert hidden_importers(on_valkey, [Move("node-1-1", "node-2-1", (0,))]) == ["node-2-1"]
