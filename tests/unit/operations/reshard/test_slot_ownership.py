"""No slot changes hands before its source is seen to be empty: a server deletes the keys of slots that it loses."""

from typing import Any

import pytest

from tests.unit.cluster_views import formed, seen
from topologies.errors import Unreachable
from topologies.operations.reshard.slot_ownership import assign
from topologies.operations.reshard.slot_plan import Move
from topologies.stack.inventory import Access, Credentials

SLOTS = (7, 8)


class Server:
    """Answers ROLE, CLUSTER NODES and the count of keys by slot, and notes every other command."""

    def __init__(self, name: str, role: bytes = b"master", keys: dict[int, int] | None = None) -> None:
        self.node = formed().inventory.node(name)
        self.role = role
        self.keys = keys or {}
        self.nodes = ""
        self.changed: list[tuple[Any, ...]] = []

    def ensure_ours(self) -> None:
        return

    def ask(self, *_command: Any) -> Any:
        return self.nodes.encode()

    def set_slots(self, slots: Any, state: str, node_id: str) -> None:
        self.changed += [("CLUSTER", "SETSLOT", slot, state, node_id) for slot in slots]

    def raw(self, commands: list[tuple[Any, ...]], _database: int = 0) -> list[Any]:
        if commands and commands[-1] == ("ROLE",):
            assert commands[0][0] == "EVAL", "only a write waits for a switchover"
            return [1, [self.role, 0, []]]
        if commands and commands[0][0] == "EVAL":
            return [[number for pair in self.keys.items() for number in pair]]
        self.changed += commands
        return [b"OK" for _ in commands]


def give(source: Server, *others: Server) -> dict[str, Any]:
    """Let `source` give slots to node-2-1; returns all servers."""
    cluster = seen(formed())
    servers: dict[str, Any] = {node.name: Server(node.name) for node in cluster.inventory.data_nodes} | {"node-1-1": source}
    servers |= {other.node.name: other for other in others}
    inventory = cluster.inventory.model_copy(update={"engine": cluster.inventory.engine.model_copy(update={"name": "valkey"})})
    access = Access(inventory=inventory, credentials=Credentials.of({"admin": "secret"}))
    try:
        assign(access, cluster, servers, Move("node-1-1", "node-2-1", SLOTS))
    finally:
        source.changed += [command for name, server in servers.items() if name != "node-1-1" for command in server.changed]
    return servers


def test_an_empty_slot_is_given_to_the_target_first() -> None:
    source = Server("node-1-1")
    servers = give(source)
    node_id = seen(formed()).node_id("node-2-1")
    assert servers["node-2-1"].changed == [("CLUSTER", "SETSLOT", slot, "NODE", node_id) for slot in SLOTS]


def test_another_primary_is_told_only_what_it_has_not_heard() -> None:
    third, node_id = Server("node-3-1"), seen(formed()).node_id("node-2-1")
    third.nodes = f"{node_id} 10.0.0.2:6379@16379 master - 0 0 2 connected 7 5461-10921"
    give(Server("node-1-1"), third)
    assert third.changed == [("CLUSTER", "SETSLOT", 8, "NODE", node_id)]


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        (Server("node-1-1", keys={8: 3}), "still holds 3 keys of slots 8"),
        (Server("node-1-1", role=b"slave"), "no longer primary"),
    ],
)
def test_a_slot_with_keys_or_without_a_primary_to_ask_is_not_given_away(source: Server, reason: str) -> None:
    with pytest.raises(Unreachable, match=reason):
        give(source)
    assert source.changed == []
