"""Which primary serves which slot, by what the nodes say."""

from dataclasses import replace

import pytest

from tests.unit.cluster_views import formed, refresh, seen
from tests.unit.observations import silent
from topologies.errors import CheckFailed, Unreachable
from topologies.health.observing.slots import cluster_slots, require_all_slots
from topologies.servers.replies import SLOT_COUNT, OpenSlot


def test_a_formed_cluster_has_one_owner_for_each_slot_and_nothing_open() -> None:
    live = seen(formed())
    require_all_slots(live)
    assert len(live.owners) == SLOT_COUNT
    assert live.owners[0] == "node-1-1"
    assert live.owners[SLOT_COUNT - 1] == "node-3-1"
    assert live.half_moved == ()
    assert live.open_marks == ()
    assert live.replicas_of("node-2-1") == ("node-2-2",)


def test_a_slot_in_mid_move_is_seen_with_both_ends_from_either_side() -> None:
    cluster = formed()
    one, two = cluster.members["node-1-1"].node_id, cluster.members["node-2-1"].node_id
    both = seen(cluster, {"node-1-1": (OpenSlot(7, "migrating", two),), "node-2-1": (OpenSlot(7, "importing", one),)})
    only_target = seen(cluster, {"node-2-1": (OpenSlot(7, "importing", one),)})
    only_source = seen(cluster, {"node-1-1": (OpenSlot(7, "migrating", two),)})
    for live in (both, only_target, only_source):
        assert [(o.slot, o.source, o.target) for o in live.half_moved] == [(7, "node-1-1", "node-2-1")]


def test_an_importing_mark_at_the_owner_itself_is_stale() -> None:
    cluster = formed()
    live = seen(cluster, {"node-1-1": (OpenSlot(7, "importing", cluster.members["node-2-1"].node_id),)})
    assert live.half_moved == ()
    assert live.open_marks == (("node-1-1", 7),)


def test_of_two_claims_the_one_with_the_higher_epoch_counts_and_nothing_is_moved_meanwhile() -> None:
    cluster = formed()
    cluster.members["node-2-1"].slots = ((5400, 10921),)
    cluster.members["node-2-1"].epoch = 9
    live = seen(cluster)
    assert live.owners[5460] == "node-2-1"
    with pytest.raises(CheckFailed, match="5400-5460"):
        require_all_slots(live)


def test_slots_without_an_owner_stop_a_move() -> None:
    cluster = formed()
    cluster.members["node-3-1"].up = False
    with pytest.raises(Unreachable, match="10922-16383"):
        require_all_slots(seen(cluster))


def test_the_successor_of_a_primary_is_the_replica_that_took_over() -> None:
    cluster = formed()
    old, new = cluster.members["node-1-1"], cluster.members["node-1-2"]
    assert seen(cluster).current_primary_for("node-1-1") == "node-1-1"
    assert seen(cluster).current_primary_for("node-1-2") == "node-1-1"
    new.slots, new.primary_id = old.slots, None
    old.slots, old.primary_id = (), new.node_id
    refresh(cluster)
    assert seen(cluster).current_primary_for("node-1-1") == "node-1-2", "it came back as a replica"
    old.up = False
    assert seen(cluster).current_primary_for("node-1-1") == "node-1-2", "it is still down"
    new.up = False
    with pytest.raises(Unreachable, match="in the place of node-1-1"):
        seen(cluster).current_primary_for("node-1-1")


def test_the_successor_may_be_a_node_that_was_made_for_another_shard() -> None:
    """Replicas move to other shards, by a server's own decision or by hand; the mate may be primary of something else then."""
    cluster = formed()
    first, second, third = (cluster.members[f"node-{shard}-1"] for shard in (1, 2, 3))
    mate, stranger = cluster.members["node-1-2"], cluster.members["node-3-2"]
    stranger.primary_id, mate.primary_id = first.node_id, third.node_id
    refresh(cluster)
    before = seen(cluster).followed_now()
    assert before == {"node-3-2": "node-1-1", "node-2-2": "node-2-1", "node-1-2": "node-3-1"}
    stranger.slots, stranger.primary_id = first.slots, None
    mate.slots, mate.primary_id = third.slots, None
    first.up = third.up = False
    refresh(cluster)
    live = replace(seen(cluster), followed_before=before)
    assert (live.current_primary_for("node-1-1"), live.current_primary_for("node-3-1")) == ("node-3-2", "node-1-2")
    second.up = False
    with pytest.raises(Unreachable, match="in the place of node-2-1"):
        replace(seen(cluster), followed_before=before).current_primary_for("node-2-1")


@pytest.mark.parametrize("follows", ["node-2-1", None])
def test_the_successor_stays_when_the_old_primary_returns_to_another_shard_or_to_none(follows):
    cluster = formed()
    before = seen(cluster).followed_now()
    old, new = cluster.members["node-1-1"], cluster.members["node-1-2"]
    new.slots, new.primary_id = old.slots, None
    old.slots, old.primary_id = (), follows and cluster.members[follows].node_id
    refresh(cluster)
    assert replace(seen(cluster), followed_before=before).current_primary_for("node-1-1") == "node-1-2"


def test_a_silent_node_has_no_id() -> None:
    cluster = formed()
    observation = cluster.observe()
    nodes = tuple(silent(n.name) if n.name == "node-1-2" else n for n in observation.nodes)
    live = cluster_slots(replace(observation, nodes=nodes), cluster.inventory)
    with pytest.raises(Unreachable, match="node-1-2"):
        live.node_id("node-1-2")
