"""What a move of slots costs, and keys that are too large to move."""

import pytest

from topologies.operations.reshard.cost import Headroom, estimated_seconds, memory_problems
from topologies.operations.reshard.large_keys import MARGIN, blocking_seconds, large_from_bytes, needed_node_timeout, problems
from topologies.operations.reshard.slot_plan import Move, total
from topologies.servers.slot_keys import LargeKey, Size


def test_a_target_without_room_is_a_problem_that_says_how_much_is_missing() -> None:
    moves = [Move("n0", "n1", (1, 2))]
    sizes = {1: Size(1, 60_000_000), 2: Size(1, 40_000_000)}
    assert memory_problems(moves, sizes, {"n1": Headroom(100_000_000, 300_000_000)}) == ()
    assert memory_problems(moves, sizes, {"n1": Headroom(10**9, 0)}) == ()
    (problem,) = memory_problems(moves, sizes, {"n1": Headroom(100_000_000, 205_000_000)})
    assert "n1 would hold 190.7 MiB of 195.5 MiB" in problem


def test_the_busiest_node_decides_how_long_a_move_is_thought_to_take() -> None:
    sizes = {slot: Size(1000, 1000) for slot in range(4)}
    apart = [Move("n0", "n1", (0,)), Move("n2", "n3", (1,))]
    together = [Move("n0", "n1", (0,)), Move("n2", "n1", (1,))]
    assert estimated_seconds(together, sizes, "keys") == pytest.approx(2 * estimated_seconds(apart, sizes, "keys"))
    assert estimated_seconds([], sizes, "keys") == 0
    assert total(apart, sizes) == Size(2000, 2000)


def large_key(size_bytes: int, kind: str = "string") -> LargeKey:
    return LargeKey("node-1-1", 7, 0, b"big", size_bytes, kind)


def test_a_target_needs_room_for_a_large_key_twice() -> None:
    moves, sizes, memory = [Move("n0", "n1", (7,))], {7: Size(1, 100_000_000)}, {"n1": Headroom(0, 190_000_000)}
    assert memory_problems(moves, sizes, memory) == ()
    assert memory_problems(moves, sizes, memory, [large_key(100_000_000)]) != ()


def test_a_string_of_120_mb_moves_with_a_longer_node_timeout() -> None:
    """Its blocking time was overestimated five-fold, and the move stopped half-way."""
    key = large_key(120_000_000)
    assert blocking_seconds(key) == pytest.approx(1.2)
    assert needed_node_timeout([key]) == pytest.approx(MARGIN * 1.2)
    assert problems([key]) == ()


def test_a_key_that_would_block_its_node_for_too_long_is_refused_in_the_plan() -> None:
    (problem,) = problems([large_key(120_000_000, "hash")])
    assert "hash 'big' on node-1-1" in problem
    assert "split or remove the key" in problem


def test_every_key_that_may_need_a_longer_timeout_counts_as_large() -> None:
    from_bytes = large_from_bytes(5.0, None)
    assert needed_node_timeout([large_key(from_bytes, "hash")]) == pytest.approx(5.0)
    assert large_from_bytes(5.0, 8_000_000) == 2_000_000, "a node that takes no long requests"
