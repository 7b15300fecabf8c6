"""How moves are cut into groups."""

from topologies.operations.reshard.slot_groups import GROUP_BYTES, GROUP_KEYS, GROUP_SLOTS, alternate_targets, groups_of
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.slot_keys import Size


def test_groups_are_bounded_by_slots_keys_and_bytes_and_keep_every_slot() -> None:
    light = Move("a", "b", tuple(range(1000)))
    assert [len(g.slots) for g in groups_of([light], {})] == [GROUP_SLOTS] * 3 + [1000 - 3 * GROUP_SLOTS]
    many = {slot: Size(GROUP_KEYS // 2, 1) for slot in range(10)}
    assert [len(g.slots) for g in groups_of([Move("a", "b", tuple(range(10)))], many)] == [2] * 5
    heavy = {slot: Size(1, GROUP_BYTES + 1) for slot in range(3)}
    assert [g.slots for g in groups_of([Move("a", "b", (0, 1, 2))], heavy)] == [(0,), (1,), (2,)]


def test_the_targets_of_a_source_take_turns() -> None:
    groups = [Move("a", "b", (1,)), Move("a", "b", (2,)), Move("a", "c", (3,)), Move("a", "b", (4,))]
    assert [g.target for g in alternate_targets(groups)] == ["b", "c", "b", "b"]
