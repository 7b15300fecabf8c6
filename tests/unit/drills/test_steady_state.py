"""What a drill may do to the data that the user has in the stack."""

from contextlib import nullcontext
from dataclasses import replace

import pytest
from redis.crc import key_slot

from tests.unit.observations import formed, grouped, inventory_of, observed, replicated, server
from topologies.drills import steady_state
from topologies.drills.definition import catalogue
from topologies.drills.faults.plan import FaultPlan
from topologies.drills.runner import ends_all_copies, needs_takeover
from topologies.drills.steady_state import protect_data
from topologies.errors import CheckFailed
from topologies.stack.inventory import Access, Credentials, NodeEntry


@pytest.mark.parametrize(("keys", "accepts_loss", "refused"), [(5, False, True), (0, False, False), (5, True, False)])
def test_data_that_only_the_servers_to_be_ended_have_in_memory_is_not_deleted_by_a_drill(
    monkeypatch: pytest.MonkeyPatch, keys: int, accepts_loss: bool, refused: bool
) -> None:
    inventory = inventory_of("replication", change={"accept_loss": accepts_loss})
    states = {name: replace(state, info=server(keys=keys), forgets_at_stop=True) for name, state in replicated(inventory).items()}
    seen = observed(inventory, states)
    monkeypatch.setattr(steady_state, "Fleet", nullcontext)
    monkeypatch.setattr(steady_state, "save_changes", lambda *_: seen)
    with pytest.raises(CheckFailed) if refused else nullcontext():
        protect_data(Access(inventory=inventory, credentials=Credentials.of({})), seen)


@pytest.mark.parametrize(
    ("action", "target", "topology", "expected"),
    [
        ("kill", "primary", "standalone", True),
        ("hang", "primary", "standalone", False),
        ("rolling-restart", "all", "standalone", True),
        ("rolling-restart", "all", "cluster", False),
        ("kill", "primary", "cluster", False),
        ("kill", "primaries", "cluster", False),
        ("kill", "one of nodes", "cluster", False),
        ("kill", "all", "cluster", True),
        ("stop", "shard", "cluster", True),
        ("kill-held", "majority of nodes", "cluster", True),
    ],
)
def test_the_data_is_protected_whenever_a_whole_shard_can_end(action: str, target: str, topology: str, expected: bool) -> None:
    drill = catalogue()["restart-all"].model_copy(update={"fault": FaultPlan(do=action, target=target)})
    assert ends_all_copies(drill, inventory_of(topology)) is expected


@pytest.mark.parametrize(
    ("drill", "topology", "policy", "expected"),
    [
        ("crash-primary", "replication", "rdb", True),
        ("crash-restart", "replication", "none", True),
        ("crash-primary", "replication", "aof", False),
        ("crash-primary", "sentinel", "rdb", False),
        ("crash-replica", "replication", "rdb", False),
    ],
)
def test_a_killed_primary_without_a_log_is_replaced_by_hand_before_it_is_healed(
    drill: str, topology: str, policy: str, expected: bool
) -> None:
    assert needs_takeover(catalogue()[drill], inventory_of(topology, persistence={"policy": policy})) is expected


def test_a_primary_is_asked_with_a_key_that_it_serves_now(monkeypatch: pytest.MonkeyPatch) -> None:
    """A drill that loses everything restores into slots that are spread anew."""
    inventory = inventory_of("cluster", shards=3)
    asked: dict[str, int] = {}
    seen = observed(inventory, formed(inventory))

    def accepts_writes(_access: Access, node: NodeEntry, key: str) -> bool:
        asked[node.name] = key_slot(key.encode())
        return True

    monkeypatch.setattr(steady_state, "observe_stack", lambda _access: seen)
    monkeypatch.setattr(steady_state, "accepts_writes", accepts_writes)
    access = Access(inventory=inventory, credentials=Credentials.of({}))
    steady_state.node_states(access, "final", 0, {1: ((16000, 16383),), 2: ((0, 100),), 3: ((101, 15999),)}, "run")
    for shard, ranges in steady_state.current_slots(seen, inventory).items():
        assert any(low <= asked[f"node-{shard}-1"] <= high for low, high in ranges)


def test_a_node_counts_to_the_shard_that_it_is_in_now(monkeypatch: pytest.MonkeyPatch) -> None:
    """The cluster has moved replicas, and promoted one. No node that was made for shard 3 is a primary."""
    inventory = inventory_of("cluster", shards=3)
    replicas = {"node-3-1": "node-1-1", "node-2-2": "node-2-1", "node-3-2": "node-1-2"}
    primaries = {name: name for name in replicas.values()}
    seen = observed(inventory, grouped(inventory, primaries | replicas))
    monkeypatch.setattr(steady_state, "observe_stack", lambda _access: seen)
    monkeypatch.setattr(steady_state, "accepts_writes", lambda _access, node, _key: node.name in primaries)
    access = Access(inventory=inventory, credentials=Credentials.of({}))
    states = steady_state.node_states(access, "final", 0, {}, "run")
    assert sorted(state.shard for state in states if state.writable) == [1, 2, 3]
    assert set(steady_state.current_roles(seen, inventory).primaries.values()) == set(primaries)
    assert sorted(steady_state.current_slots(seen, inventory)) == [1, 2, 3]
