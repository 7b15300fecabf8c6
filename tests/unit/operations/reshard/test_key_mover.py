"""How the groups of a source overlap, and what a failure to move or to assign one leaves."""

import threading
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from tests.unit.cluster_views import formed
from tests.waiting import wait_until
from topologies.errors import Unreachable
from topologies.health.observing.slots import cluster_slots
from topologies.operations.reshard import key_mover as module
from topologies.operations.reshard.key_mover import MOVERS_PER_SOURCE, KeyMover, Progress
from topologies.operations.reshard.slot_groups import groups_of
from topologies.operations.reshard.slot_plan import Move
from topologies.operations.reshard.throttle import Limits
from topologies.servers.slot_keys import KeyBatch, Size
from topologies.stack.inventory import Access, Credentials

SLOTS = tuple(range(2400))
GROUPS = len(list(groups_of([Move("node-1-1", "node-2-1", SLOTS)], {})))


class Notes:
    """A journal that only numbers what is opened and remembers what was closed."""

    def __init__(self) -> None:
        self.count = 0
        self.closed_numbers: list[int] = []

    def remove_half_moved(self, number: int) -> None:
        self.closed_numbers.append(number)


class Rig:
    """A mover whose keys move at once; `assign` calls `before`."""

    def __init__(self, patch: pytest.MonkeyPatch, before: Callable[["Rig"], None] = lambda *_: None) -> None:
        cluster = formed()
        self.before = before
        credentials = Credentials.of({"admin": "secret"})
        self.notes = Notes()
        self.carried = 0
        self.assigned: list[Move] = []
        self._mutex = threading.Lock()
        live = cluster_slots(cluster.observe(), cluster.inventory)
        access = Access(inventory=cluster.inventory, credentials=credentials)
        self.progress = Progress(len(SLOTS), Size())
        notes: Any = self.notes
        self.mover = KeyMover(access, live, notes, self.progress, Limits())
        patch.setattr(module, "usual_waits", lambda _access, nodes: {name: [] for name in nodes})
        patch.setattr(module, "measure_waits", lambda *_: None)
        patch.setattr(module, "assign", self._assign)
        patch.setattr(self.mover, "_move", self._move)

    def _move(self, *_: object) -> int:
        with self._mutex:
            self.carried += 1
            return self.carried

    def _assign(self, *arguments: Any) -> None:
        self.before(self)
        self.assigned.append(arguments[-1])

    def run(self) -> None:
        threads = self.mover.start([Move("node-1-1", "node-2-1", SLOTS)], {})
        for thread in threads:
            thread.join(10)
            assert not thread.is_alive(), f"{thread.name} did not end"
        self.mover.end()


def test_every_group_is_assigned_and_closed_once(monkeypatch: pytest.MonkeyPatch) -> None:
    rig = Rig(monkeypatch)
    rig.run()
    assert rig.mover.failures == []
    assert sorted(slot for group in rig.assigned for slot in group.slots) == list(SLOTS)
    assert sorted(rig.notes.closed_numbers) == list(range(1, GROUPS + 1))
    assert rig.progress.slots == len(SLOTS)


def test_a_group_moves_while_another_is_assigned_and_no_more_are_half_moved(monkeypatch: pytest.MonkeyPatch) -> None:
    half_moved = []

    def once_all_have_a_group(rig: Rig) -> None:
        wait_until("a group for each mover", lambda: "" if rig.carried >= MOVERS_PER_SOURCE else str(rig.carried), 10)
        half_moved.append(rig.carried - len(rig.assigned))

    rig = Rig(monkeypatch, once_all_have_a_group)
    rig.run()
    assert rig.mover.failures == []
    assert max(half_moved) == MOVERS_PER_SOURCE


def test_a_failure_to_assign_stops_the_carriers_and_closes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> None:
        raise Unreachable("the target is gone")

    rig = Rig(monkeypatch, fail)
    rig.run()
    assert {str(failure) for failure in rig.mover.failures} == {"the target is gone"}
    assert rig.carried <= MOVERS_PER_SOURCE
    assert rig.notes.closed_numbers == []
    assert rig.progress.slots == 0


def test_a_failure_to_carry_leaves_what_has_moved_to_be_assigned(monkeypatch: pytest.MonkeyPatch) -> None:
    rig = Rig(monkeypatch)
    good = rig._move

    def move(*_: object) -> int:
        number = good()
        if number == 4:
            raise Unreachable("the source is gone")
        return number

    monkeypatch.setattr(rig.mover, "_move", move)
    rig.run()
    assert "the source is gone" in [str(failure) for failure in rig.mover.failures]
    assert 4 not in rig.notes.closed_numbers
    assert len(rig.assigned) == rig.carried - 1


def test_keys_that_come_to_an_empty_slot_before_it_is_marked_are_moved(monkeypatch: pytest.MonkeyPatch) -> None:
    """Else the source would delete them when it hears that the slot is another's: acknowledged and lost (seen in a drill)."""
    there: list[KeyBatch] = []
    marked: list[str] = []
    carried: list[KeyBatch] = []

    def mark(_slots: Any, state: str, _node_id: str) -> None:
        if not marked:
            there.append(KeyBatch(7, 0, 100, (b"session",)))  # a client that was served between the first look and the mark
        marked.append(state)

    def carry(_source: Any, _target: Any, _replicas: Any, calls: list[KeyBatch]) -> None:
        carried.extend(calls)
        there[:] = [call for call in there if call not in calls]

    rig = Rig(monkeypatch)
    rig.mover._calibrate(["node-1-1"])
    monkeypatch.undo()
    monkeypatch.setattr(module, "list_keys", lambda *_: list(there))
    monkeypatch.setattr(rig.mover, "_migrate", carry)
    monkeypatch.setattr(rig.notes, "add_half_moved", lambda _group: 1, raising=False)
    link: Any = SimpleNamespace(ensure_ours=lambda: None, set_slots=mark, ask=lambda *_: b"")
    assert (
        rig.mover._move(
            dict.fromkeys(("node-1-1", "node-2-1", "node-2-2"), link), Move("node-1-1", "node-2-1", (7,)), half_moved=True
        )
        == 1
    )
    assert marked == ["IMPORTING", "MIGRATING"]
    assert [call.keys for call in carried] == [(b"session",)]
