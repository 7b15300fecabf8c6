"""The commands for engines that move whole slots."""

from tests.unit.cluster_views import formed, seen
from topologies.operations.reshard import atomic_migration
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.slot_keys import Size


def test_each_engine_gets_its_own_commands() -> None:
    live = seen(formed())
    moves = [Move("node-1-1", "node-2-1", (1, 2, 5)), Move("node-1-1", "node-3-1", (7,)), Move("node-2-1", "node-3-1", (6000,))]
    two, three = live.node_id("node-2-1"), live.node_id("node-3-1")
    assert atomic_migration.start_commands("valkey", live, moves) == [
        (
            "node-1-1",
            ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 1, 2, 5, 5, "NODE", two, "SLOTSRANGE", 7, 7, "NODE", three],
        ),
        ("node-2-1", ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 6000, 6000, "NODE", three]),
    ]
    assert atomic_migration.start_commands("redis", live, moves)[0] == (
        "node-2-1",
        ["CLUSTER", "MIGRATION", "IMPORT", 1, 2, 5, 5],
    )


def test_a_node_of_redis_is_in_one_migration_at_a_time():
    moves = [Move(source, target, (slot,)) for slot, (source, target) in enumerate(["af", "bf", "cd", "da", "eb"])]
    assert [[move.slots[0] for move in batch] for batch in atomic_migration.batches("redis", moves, {})] == [[0, 2, 4], [1, 3]]
    assert atomic_migration.batches("valkey", moves, {}) == [moves]


def test_a_source_of_valkey_gives_away_few_keys_at_a_time_whatever_their_targets():
    moves = [Move("a", "x", (0, 1, 2)), Move("b", "x", (5, 6)), Move("a", "y", (3, 4))]
    sizes = {slot: Size(50_000) for slot in range(7)} | {5: Size(900_000)}
    assert atomic_migration.batches("valkey", moves, sizes) == [
        [Move("a", "x", (0, 1)), Move("b", "x", (5,))],
        [Move("a", "x", (2,)), Move("a", "y", (3,))],
        [Move("a", "y", (4,))],
        [Move("b", "x", (6,))],
    ]
