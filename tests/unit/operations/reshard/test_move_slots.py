"""What is left to move, round by round."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest

from tests.unit.cluster_views import formed, refresh, seen
from topologies.errors import Busy, Undetermined, Unreachable
from topologies.operations.reshard import arrivals as arrivals_module
from topologies.operations.reshard import move_slots as module
from topologies.operations.reshard.description import outcome
from topologies.operations.reshard.move_slots import _Run
from topologies.operations.reshard.slot_plan import Move
from topologies.operations.reshard.throttle import Limits
from topologies.servers.replies import SLOT_COUNT
from topologies.servers.slot_keys import Size
from topologies.stack.inventory import Access, Credentials


class Journal:
    """Half-moved slots as a journal has them."""

    def __init__(self, *half_moved: Move) -> None:
        self.half_moved = half_moved

    def clear_half_moved(self) -> None:
        self.half_moved = ()


def run_with(journal: Any) -> _Run:
    access = Access(inventory=formed().inventory, credentials=Credentials.of({"admin": "secret"}))
    fleet: Any = SimpleNamespace()
    return _Run(access, fleet, journal, Limits(), print, lambda _: None)


def without_guards(monkeypatch, run):
    """They talk to servers, and have tests of their own."""
    monkeypatch.setattr(module, "refusing_targets", lambda *_: ())
    monkeypatch.setattr(module, "require_memory", lambda *_: None)
    run.fleet, run.guards = MagicMock(), MagicMock()


def test_a_half_moved_slot_goes_forward_and_then_back_when_the_move_is_aborted() -> None:
    """It must not count as half moved again once it is on its way back: it would move to and fro for ever."""
    cluster = formed()
    run = run_with(Journal(Move("node-1-1", "node-2-1", (0,))))
    run._unmarked = {1: "node-2-1"}
    back = {0: "node-1-1", 1: "node-1-1"}
    assert run._remaining(seen(cluster), back) == ((Move("node-1-1", "node-2-1", (0, 1)),), ())
    cluster.members["node-1-1"].slots, cluster.members["node-2-1"].slots = ((2, 5460),), ((0, 1), (5461, 10921))
    refresh(cluster)
    assert run._remaining(seen(cluster), back) == ((), (Move("node-2-1", "node-1-1", (0, 1)),))
    assert run._remaining(seen(formed()), back) == ((), ())


def test_no_slot_moves_while_the_stack_is_closed_for_a_restore(monkeypatch: pytest.MonkeyPatch) -> None:
    """Also not by `resume`, `abort`, or a mover that was at work before."""
    cluster = seen(formed())
    first, *others = cluster.observation.nodes
    closed = replace(cluster.observation, nodes=(replace(first, closed_for="20260101"), *others))
    monkeypatch.setattr(module, "observe_fleet", lambda *_: closed)
    with pytest.raises(Busy, match="moving slots has to wait"):
        run_with(Journal()).observe()


def moved(monkeypatch, found: int, is_target_restarted: bool, interruptions: int = 0):
    """The result of a move of one slot with 10 keys, of which `found` are at the target afterwards."""
    cluster, ids = formed(), ["first"]

    def migrate(*_):
        cluster.members["node-1-1"].slots, cluster.members["node-2-1"].slots = ((1, 5460),), ((0, 0), (5461, 10921))
        refresh(cluster)
        ids.extend(["second"] * is_target_restarted)

    failures = [Unreachable("node-2-1 closed the connection")] * interruptions

    def prepare(settled, _is_by_keys):
        if failures:
            raise failures.pop()
        return settled, "valkey"

    run = run_with(SimpleNamespace(half_moved=(), holder="test", start_at=lambda _: None))
    monkeypatch.setattr(run, "settle", lambda: seen(cluster))
    monkeypatch.setattr(run, "_prepare", prepare)
    monkeypatch.setattr(module.time, "sleep", lambda _: None)
    monkeypatch.setattr(arrivals_module, "slot_sizes", lambda *_: {0: Size(10, 100)})
    monkeypatch.setattr(arrivals_module, "key_counts", lambda *_: {0: found})
    monkeypatch.setattr(arrivals_module, "replication_id_of", lambda *_: ids[-1])
    without_guards(monkeypatch, run)
    monkeypatch.setattr(module.atomic_migration, "migrate", migrate)
    return run.move(None, {0: "node-2-1"})


def test_a_node_that_dies_at_the_start_of_a_round_only_means_another_round(monkeypatch):
    assert moved(monkeypatch, 10, False, interruptions=1).keys == 10


def test_a_move_gives_up_when_no_round_can_start(monkeypatch):
    with pytest.raises(Unreachable, match="closed the connection"):
        moved(monkeypatch, 10, False, interruptions=module.FRUITLESS_ROUNDS)


def test_a_move_reports_the_keys_that_it_finds_at_the_target(monkeypatch):
    assert "with 7 keys, counted at their targets (10 before the move)" in outcome(moved(monkeypatch, 7, False))


def test_fewer_keys_at_a_target_that_has_failed_are_no_success(monkeypatch):
    assert moved(monkeypatch, 10, True).keys == 10
    with pytest.raises(Undetermined, match="hold 7 keys where they held 10, and node-2-1 failed"):
        moved(monkeypatch, 7, True)


def test_slots_that_somebody_else_moves_are_left_out() -> None:
    run = run_with(Journal())
    run._moved_by_others = {SLOT_COUNT - 1}
    placement = {SLOT_COUNT - 1: "node-1-1", SLOT_COUNT - 2: "node-1-1"}
    assert run._remaining(seen(formed()), placement) == ((), (Move("node-3-1", "node-1-1", (SLOT_COUNT - 2,)),))


@pytest.mark.parametrize("first_arrivals", [0, 1, 2])
def test_slots_count_once_when_the_servers_go_on_after_an_interruption(monkeypatch, first_arrivals):
    cluster = formed()
    arrivals = [first_arrivals, 2]

    def migrate(*_):
        count = arrivals.pop(0)
        cluster.members["node-1-1"].slots = ((count, 5460),)
        cluster.members["node-2-1"].slots = ((0, count - 1), (5461, 10921)) if count else ((5461, 10921),)
        refresh(cluster)
        if arrivals:
            raise Unreachable("node-1-1 does not answer")

    run = run_with(SimpleNamespace(half_moved=(), holder="test", start_at=lambda _: None))
    monkeypatch.setattr(run, "settle", lambda: seen(cluster))
    monkeypatch.setattr(run, "_prepare", lambda settled, _: (settled, "valkey"))
    monkeypatch.setattr(arrivals_module, "slot_sizes", lambda *_: {0: Size(10, 100), 1: Size(20, 200)})
    monkeypatch.setattr(arrivals_module, "key_counts", lambda *_: {0: 10, 1: 20})
    without_guards(monkeypatch, run)
    monkeypatch.setattr(module.atomic_migration, "migrate", migrate)
    monkeypatch.setattr(module.time, "sleep", lambda _: None)
    result = run.move(None, {0: "node-2-1", 1: "node-2-1"})
    assert (result.slots, result.keys, result.bytes) == (2, 30, 300)
