"""What a drill may do to the data that the user has in the stack."""

from dataclasses import replace

import pytest
from redis.crc import key_slot

from tests.unit.observations import formed, inventory_of, observed, replicated, server
from topologies.drills import steady_state
from topologies.drills.definition import catalogue
from topologies.drills.runner import needs_takeover
from topologies.drills.steady_state import require_other_copies
from topologies.errors import CheckFailed
from topologies.stack.inventory import Access, Credentials, NodeEntry


@pytest.mark.parametrize(
    ("topology", "keys", "ends_all", "accepts_loss", "refused"),
    [
        ("standalone", 5, False, False, True),
        ("standalone", 0, False, False, False),
        ("standalone", 5, False, True, False),
        ("replication", 5, False, False, False),
        ("replication", 5, True, False, True),
    ],
)
def test_data_that_only_the_servers_to_be_ended_have_in_memory_is_not_deleted_by_a_drill(
    topology: str, keys: int, ends_all: bool, accepts_loss: bool, refused: bool
) -> None:
    inventory = inventory_of(topology, change={"accept_loss": accepts_loss})
    states = {name: replace(state, info=server(keys=keys), forgets_at_stop=True) for name, state in replicated(inventory).items()}
    seen = observed(inventory, states)
    if refused:
        with pytest.raises(CheckFailed, match="this drill would delete the data"):
            require_other_copies(seen, inventory, ends_all)
    else:
        require_other_copies(seen, inventory, ends_all)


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
