"""Which node may be taken down now, and which comes next."""

from dataclasses import replace

import pytest

from tests.unit.observations import (
    PERSISTENCE,
    formed,
    identifier,
    inventory_of,
    observed,
    replicated,
    sentinel,
    server,
    watched,
    with_line,
)
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import NodeState
from topologies.operations.converge.restart_order import (
    data_in_memory_only,
    data_loss,
    newer_replicas,
    next_to_stop,
    unsafe_to_stop,
)

CLUSTER = inventory_of("cluster")
REPLICATION = inventory_of("replication")
SENTINEL = inventory_of("sentinel")


@pytest.mark.parametrize("name", ["node-1-1", "node-3-2"])
def test_in_a_healthy_stack_any_node_may_go(name: str) -> None:
    assert unsafe_to_stop(observed(CLUSTER, formed(CLUSTER)), CLUSTER, name) is None


def test_while_one_node_is_down_no_other_may_go() -> None:
    states = formed(CLUSTER)
    del states["node-1-2"]
    seen = observed(CLUSTER, states)
    assert unsafe_to_stop(seen, CLUSTER, "node-1-1") == "node-1-2 is unreachable"
    assert unsafe_to_stop(seen, CLUSTER, "node-3-2") == "node-1-2 is unreachable"


def test_a_node_that_leaves_and_does_not_work_is_in_nobodys_way() -> None:
    larger = inventory_of("cluster", shards=4)
    states = formed(larger)
    del states["node-4-2"]
    seen = observed(larger, states)
    assert unsafe_to_stop(seen, larger, "node-1-1") == "node-4-2 is unreachable"
    assert unsafe_to_stop(seen, larger, "node-1-1", ("node-4-1", "node-4-2")) is None


def test_a_shard_that_was_emptied_is_in_nobodys_way() -> None:
    states = formed(CLUSTER)
    first, other = identifier("node-1-1"), identifier("node-2-1")
    for name, state in states.items():
        emptied = with_line(state, first, slots=())
        states[name] = with_line(emptied, other, slots=((0, 10921),))
    seen = observed(CLUSTER, states)
    assert shape_problems(seen, CLUSTER) == ()
    assert unsafe_to_stop(seen, CLUSTER, "node-2-1") is None


def test_the_node_that_is_down_itself_may_be_replaced() -> None:
    states = formed(CLUSTER)
    del states["node-1-2"]
    assert unsafe_to_stop(observed(CLUSTER, states), CLUSTER, "node-1-2") is None


def test_a_primary_waits_for_a_replica_that_still_copies() -> None:
    states = replicated(REPLICATION)
    info = states["node-2"].info
    assert info is not None
    states["node-2"] = replace(
        states["node-2"], info=replace(info, replication=replace(info.replication, link_up=False, sync_in_progress=True))
    )
    assert unsafe_to_stop(observed(REPLICATION, states), REPLICATION, "node-1") == "node-2 is synchronising"


def test_two_sentinels_are_never_missing_at_once() -> None:
    states = watched(SENTINEL)
    del states["sentinel-3"]
    assert unsafe_to_stop(observed(SENTINEL, states), SENTINEL, "sentinel-1") == "sentinel-3 is unreachable"


def test_a_sentinel_that_still_sees_a_peer_as_down_holds_the_next_one_up() -> None:
    states = watched(SENTINEL)
    states["sentinel-1"] = sentinel(SENTINEL, "sentinel-1", down=("sentinel-3",))
    assert unsafe_to_stop(observed(SENTINEL, states), SENTINEL, "sentinel-2") == "sentinel-1 does not see all nodes yet"


@pytest.mark.parametrize("name", ["node-2", "sentinel-3"])
def test_a_node_does_not_wait_for_sentinels_that_miss_this_very_node(name: str) -> None:
    states = watched(SENTINEL) | {entry.name: sentinel(SENTINEL, entry.name, down=(name,)) for entry in SENTINEL.sentinels}
    del states[name]
    assert unsafe_to_stop(observed(SENTINEL, states), SENTINEL, name) is None
    assert unsafe_to_stop(observed(SENTINEL, states), SENTINEL, "node-3") == f"{name} is unreachable"


def test_a_node_does_not_wait_for_a_cluster_that_misses_its_slots() -> None:
    inventory = inventory_of("cluster", replicas=0)
    states = {name: replace(state, cluster=replace(state.cluster, state_ok=False)) for name, state in formed(inventory).items()}
    del states["node-1-1"]
    assert unsafe_to_stop(observed(inventory, states), inventory, "node-1-1") is None
    assert unsafe_to_stop(observed(inventory, states), inventory, "node-2-1") == "node-1-1 is unreachable"


def test_nodes_that_are_down_come_first_then_replicas_then_primaries() -> None:
    states = formed(CLUSTER, {2: "node-2-2"})
    left = {node.name for node in CLUSTER.data_nodes}
    del states["node-3-1"]
    order = []
    while left:
        order.append(next_to_stop(observed(CLUSTER, states), CLUSTER, left))
        left.remove(order[-1])
    assert order == ["node-3-1", "node-1-2", "node-2-1", "node-3-2", "node-1-1", "node-2-2"]


def test_a_node_with_the_only_copy_in_memory_does_not_stop_unless_that_was_accepted() -> None:
    def loss(keys: int = 5, forgets: bool = True, **fields: object) -> str | None:
        inventory = inventory_of("standalone", **fields)
        node = NodeState("node-1", info=server(keys=keys), forgets_at_stop=forgets)
        return data_loss(observed(inventory, {"node-1": node}), inventory, "node-1")

    told = loss()
    assert told is not None and "would lose its 5 keys" in told.text
    assert loss(persistence={"policy": "aof"}) is not None, "what the server does now counts, not what it will do"
    assert loss(keys=0) is None and loss(forgets=False) is None
    assert loss(change={"accept_loss": True}) is None


def test_a_node_whose_last_snapshot_failed_does_not_stop_with_changes_that_are_in_memory_only() -> None:
    """On SIGTERM it would try again, refuse to end, and be killed."""
    inventory = inventory_of("standalone")

    def loss(saved: bool, changes: int = 7, log: bool = False, written: bool = True) -> str | None:
        files = replace(PERSISTENCE, aof_enabled=log, last_save_ok=saved, changes_since_save=changes, aof_last_write_ok=written)
        node = NodeState("node-1", info=server(keys=5, persistence=files))
        return data_loss(observed(inventory, {"node-1": node}), inventory, "node-1")

    assert "would lose its last 7 changes" in str(loss(saved=False))
    assert loss(saved=True) is loss(saved=False, changes=0) is loss(saved=False, log=True) is None
    assert "cannot write them to its append-only file" in str(loss(saved=True, log=True, written=False))


def test_when_all_nodes_stop_replicas_keep_nothing_that_is_in_memory_only() -> None:
    def lost(**changes: object) -> str | None:
        states = {name: replace(state, **changes) for name, state in replicated(REPLICATION).items()}  # type: ignore[arg-type]
        return data_in_memory_only(observed(REPLICATION, states))

    full = server(keys=5)
    failed = server(keys=5, persistence=replace(PERSISTENCE, aof_enabled=False, last_save_ok=False, changes_since_save=7))
    unwritten = server(keys=5, persistence=replace(PERSISTENCE, aof_enabled=True, aof_last_write_ok=False))
    assert "cannot write" in (lost(info=unwritten) or "")
    assert lost(info=full, forgets_at_stop=True) is not None
    assert "7 changes ago" in (lost(info=failed) or "")
    assert lost(info=full) is lost(info=server(keys=0), forgets_at_stop=True) is None


@pytest.mark.parametrize(("log", "link_up", "is_newer"), [(False, False, True), (True, False, False), (False, True, False)])
def test_a_primary_that_is_away_would_bring_its_old_snapshot_back(log: bool, link_up: bool, is_newer: bool) -> None:
    """`down` and `up` lost what had been written since the last snapshot of a crashed primary."""

    def follower(state: NodeState) -> NodeState:
        assert state.info is not None and state.replication is not None
        files = replace(state.info.persistence, aof_enabled=log)
        info = replace(state.info, replication=replace(state.replication, link_up=link_up), persistence=files)
        return replace(state, info=info)

    states = replicated(REPLICATION)
    assert newer_replicas(observed(REPLICATION, states), REPLICATION) is None
    del states["node-1"]
    found = newer_replicas(observed(REPLICATION, {name: follower(state) for name, state in states.items()}), REPLICATION)
    assert ("node-2 and node-3 may have newer data" in (found or "")) == is_newer


def test_a_replica_whose_primary_is_away_may_have_the_only_copy() -> None:
    """`down` said that it keeps the data of a stack whose primary had crashed: its replicas had it in memory alone."""

    def lost(link_up: bool) -> str | None:
        replica = replicated(REPLICATION)["node-2"]
        assert replica.info is not None and replica.replication is not None
        info = replace(replica.info, replication=replace(replica.replication, link_up=link_up), keys=5)
        return data_in_memory_only(observed(REPLICATION, {"node-2": replace(replica, info=info, forgets_at_stop=True)}))

    assert "node-2 writes none of its 5 keys" in (lost(link_up=False) or "")
    assert lost(link_up=True) is None
