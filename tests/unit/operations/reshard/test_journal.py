"""The journal of a move, and its lock."""

import json
import threading
import time
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.unit.observations import blank_member, formed, inventory_of, observed, replicated, silent
from topologies.errors import Busy, InvalidInput
from topologies.operations.reshard import journal as module
from topologies.operations.reshard.journal import LOCK, Journal, JournalEntry, discard_restored, no_moves
from topologies.operations.reshard.lease import KEY
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import NodeEntry
from topologies.stack.runs import Run, this_run


def test_the_journal_of_an_earlier_release_names_no_replicas():
    entry = JournalEntry("me", "now", "equal shares", {1: "a"}, {1: "b"}, followed={"c": "b"})
    assert JournalEntry.load(entry.dump()).followed == {"c": "b"}
    assert JournalEntry.load(entry.dump().replace(', "followed": {"c": "b"}', "")).followed == {}


def test_the_journal_gives_back_what_was_written() -> None:
    entry = JournalEntry("me", "now", "equal shares", {1: "a", 2: "a", 9: "b"}, {1: "b", 2: "b", 9: "a"}, (("n", "p", "yes"),))
    assert JournalEntry.load(entry.dump()) == entry
    with pytest.raises(InvalidInput, match="version 99"):
        JournalEntry.load(entry.dump().replace('"version": 1', '"version": 99'))


def test_a_list_of_open_slots_is_never_overwritten_by_an_older_one_of_another_thread() -> None:
    written: list[list[Any]] = []

    def try_all(commands: list[tuple[Any, ...]]) -> list[str]:
        time.sleep(0.002 * (len(written) % 3))
        written.append(json.loads(commands[0][-1]))
        return ["written"]

    link = SimpleNamespace(ensure_ours=lambda: None, try_all=try_all)
    cluster = inventory_of("cluster", shards=3, replicas=0)
    fleet: Any = SimpleNamespace(links={node.name: link for node in cluster.data_nodes})
    journal = Journal(fleet, cluster)
    moves = [Move("a", "b", (slot,)) for slot in range(8)]
    threads = [threading.Thread(target=journal.add_half_moved, args=(move,)) for move in moves]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert [len(opened) for opened in written] == sorted(len(opened) for opened in written)
    assert len(written[-1]) == len(moves)


def test_the_journal_is_never_asked_of_a_blank_primary_and_stays_where_it_was_while_none_answers() -> None:
    """As in a moment in which the machine stands still: the next look finds them again."""
    asked: list[str] = []

    def link(name: str) -> Any:
        def try_all(_: object) -> list[Any]:
            asked.append(name)
            return [[]]

        return SimpleNamespace(ensure_ours=lambda: None, try_all=try_all)

    cluster = inventory_of("cluster", shards=3, replicas=0)
    fleet: Any = SimpleNamespace(links={node.name: link(node.name) for node in cluster.data_nodes})
    journal = Journal(fleet, cluster)
    journal.start_at(observed(cluster, formed(cluster) | {"node-1-1": blank_member(cluster, "node-1-1")}))
    journal.start_at(observed(cluster, {node.name: silent(node.name) for node in cluster.data_nodes}))
    assert journal.read().entry is None
    assert asked == ["node-2-1"]


def test_a_restore_does_not_begin_while_slots_move_and_leaves_no_lock(monkeypatch: pytest.MonkeyPatch) -> None:
    answers: list[Any] = []
    asked: list[Any] = []

    def try_all(commands: list[tuple[Any, ...]]) -> list[Any]:
        asked.append(commands[-1])
        return [answers.pop(0)]

    cluster = inventory_of("cluster", shards=3, replicas=0)
    link = SimpleNamespace(ensure_ours=lambda: None, try_all=try_all)
    fleet = SimpleNamespace(links={node.name: link for node in cluster.data_nodes})
    monkeypatch.setattr(module, "Fleet", lambda *_: nullcontext(fleet))
    monkeypatch.setattr(module, "observe_fleet", lambda *_: SimpleNamespace(nodes=()))
    access: Any = SimpleNamespace(inventory=cluster)

    answers[:] = [["busy", "somebody", 9000, "elsewhere"]]
    with pytest.raises(Busy, match="being moved by somebody"), no_moves(access):
        raise AssertionError("it began")
    answers[:] = [["taken", "", "[]"], "left"]
    with no_moves(access):
        assert len(answers) == 1
    assert asked[-1][-1] == "end"
    answers[:] = [Refused("CLUSTERDOWN The cluster is down")]
    with no_moves(access):  # nobody can move anything in a cluster that is down
        assert not answers


def test_a_journal_that_an_application_deleted_during_the_move_is_written_anew() -> None:
    """FLUSHDB is allowed to applications. Without the journal, nobody could go on after a kill of this process."""
    stored: dict[str, str] = {}

    def try_all(commands: list[tuple[Any, ...]]) -> list[Any]:
        _, script, _, _, token, _, *words = commands[-1]
        if script == LOCK:
            stored["token"] = token
            return [["taken", "", "[]"]]
        if not stored:
            return ["gone"]
        stored.update(zip(words[::2], words[1::2], strict=True))
        return ["written"]

    cluster = inventory_of("cluster", shards=3, replicas=0)
    links = {node.name: SimpleNamespace(ensure_ours=lambda: None, try_all=try_all) for node in cluster.data_nodes}
    journal = Journal(cast(Any, SimpleNamespace(links=links)), cluster)
    journal.lock()
    entry = JournalEntry("me", "now", "equal shares", {1: "a"}, {1: "b"})
    journal.write(entry)
    stored.clear()
    journal.add_half_moved(Move("a", "b", (7,)))
    assert JournalEntry.load(stored["journal"]) == entry
    assert json.loads(stored["open"])[0][:2] == ["a", "b"]


def test_only_the_lock_of_a_process_that_is_certainly_dead_is_taken_over() -> None:
    """A mover on another machine may have the same host name."""

    def lock_held_by(run: Run) -> Journal:
        held = ["busy", "somebody", 5000, f"{run}:ab12cd34"]

        def try_all(commands: list[tuple[Any, ...]]) -> list[Any]:
            return [["taken", "", "[]"] if commands[-1][-1] == held[-1] else held]

        cluster = inventory_of("cluster", shards=3, replicas=0)
        links = {node.name: SimpleNamespace(ensure_ours=lambda: None, try_all=try_all) for node in cluster.data_nodes}
        return Journal(cast(Any, SimpleNamespace(links=links)), cluster)

    with pytest.raises(Busy, match="moved by somebody"):
        lock_held_by(this_run()).lock()
    with pytest.raises(Busy, match="moved by somebody"):
        lock_held_by(replace(this_run(), machine="elsewhere", boot="another", process=1)).lock()
    assert lock_held_by(replace(this_run(), started="1")).lock().entry is None, "another process has that number now"


def test_a_journal_that_came_with_restored_data_is_deleted_on_the_present_primary(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would block each later change of shards, or move slots back to where they were at the time of the backup."""
    asked: list[tuple[str, tuple[Any, ...]]] = []

    class Links:
        def __init__(self, _: object, nodes: list[NodeEntry]) -> None:
            self.links = {node.name: self.link(node.name) for node in nodes}

        def link(self, name: str) -> Any:
            def try_all(commands: list[tuple[Any, ...]]) -> list[int]:
                asked.append((name, commands[0]))
                return [1]

            return SimpleNamespace(ensure_ours=lambda: None, try_all=try_all)

        __enter__ = lambda self: self  # noqa: E731
        __exit__ = lambda *_: None  # noqa: E731

    inventory = inventory_of("sentinel")
    states = replicated(inventory, "node-2")
    monkeypatch.setattr(module, "observe_fleet", lambda *_: observed(inventory, states))
    monkeypatch.setattr(module, "Fleet", Links)
    discard_restored(cast(Any, SimpleNamespace(inventory=inventory)))
    assert asked == [("node-2", ("DEL", KEY))]
