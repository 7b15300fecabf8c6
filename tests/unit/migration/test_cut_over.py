"""What a cut-over leaves when it is killed, and how it notices applications that still write."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import MagicMock

import pytest

from tests.unit.observations import blank, inventory_of, observed, primary, replicated, silent
from topologies.data.copy.target_shards import TargetShards
from topologies.errors import Busy, CheckFailed, HoldsData
from topologies.health.observing.observation import NodeState, Observation
from topologies.migration import abandon, cut_over, release, return_risk
from topologies.migration.record import Record, State
from topologies.migration.relay import Relay
from topologies.migration.router import Router
from topologies.migration.server_flow import Flow
from topologies.migration.source import Source
from topologies.migration.source_server import Login, SourceServer
from topologies.migration.stream_commands import KeyPositions
from topologies.migration.target import Target
from topologies.operations.converge import closed_nodes
from topologies.servers.closed_for_restore import CHECK, is_given_up
from topologies.servers.replication_stream import Command
from topologies.servers.resp import packed
from topologies.stack.inventory import Access, Credentials

RECORD = Record(Source("standalone", "redis", "8.0.2", (SourceServer("10.0.0.5", 6379),), Login()))
ACCESS = Access(inventory=inventory_of("sentinel"), credentials=Credentials.of({}))
ONE_KEY = KeyPositions(1, 1, 1, must_ask=False)


class Killed(BaseException):
    """Nothing can react to it."""


def kill(*_: object) -> None:
    raise Killed


@pytest.fixture
def next_starts(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """What nodes that start are closed for."""
    names: list[str] = []
    monkeypatch.setattr(cut_over, "close_next_starts", lambda _containers, _nodes, name: names.append(name))
    return names


@pytest.fixture
def records(monkeypatch: pytest.MonkeyPatch) -> list[Record]:
    """What is written down during a cut-over that finds no difference."""
    written: list[Record] = []

    def always(value: object) -> Callable[..., AbstractContextManager[object]]:
        return lambda *_: nullcontext(value)

    flows = MagicMock(mirror=None, shards=("node-1",), **{"notice_writes.return_value": True})
    writes = MagicMock(**{"read_users.return_value": {}, "identified.side_effect": lambda source: source})
    writes.read_writers.return_value = {"10.0.0.5:6379": ["user new on +@all"]}

    def source_writes(_source: Source, are_stopped: bool, _expected: object) -> AbstractContextManager[object]:
        writes.are_stopped = are_stopped
        return nullcontext(writes)

    monkeypatch.setattr(cut_over, "present_source", lambda source, _: source)
    for name in ("require_limits", "require_same_time", "stack_as_source"):
        monkeypatch.setattr(cut_over, name, MagicMock())
    monkeypatch.setattr(cut_over, "resumed", always(flows))
    monkeypatch.setattr(cut_over, "source_writes", source_writes)
    monkeypatch.setattr(cut_over, "read_record", lambda _: RECORD)
    monkeypatch.setattr(cut_over, "write_record", lambda _, record: written.append(record))
    monkeypatch.setattr(cut_over, "prepared_record", lambda _, record: nullcontext(lambda: written.append(record)))
    monkeypatch.setattr(cut_over, "prepared_mark", always(kill))
    return written


def test_a_stack_that_applications_can_write_to_counts_as_moved(records: list[Record], next_starts: list[str]) -> None:
    """Whatever happens to its nodes before somebody runs the command again, or restores a backup."""
    with pytest.raises(Killed):
        cut_over.cut_over(ACCESS, False, lambda _: None, lambda _: None)
    assert records[-1].state == "moved"
    assert not is_given_up(next_starts[-1])


def test_users_who_came_after_a_killed_cut_over_get_their_rules_back_too(
    records: list[Record], next_starts: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cut_over, "read_record", lambda _: RECORD.with_users({"10.0.0.5:6379": ["user old on +@all"]}))
    with pytest.raises(Killed):
        cut_over.cut_over(ACCESS, False, lambda _: None, lambda _: None)
    assert records[0].users == {"10.0.0.5:6379": ["user old on +@all", "user new on +@all"]}
    assert next_starts


@pytest.mark.usefixtures("next_starts")
def test_a_replica_that_came_after_the_copy_is_remembered(records, monkeypatch):
    servers = (*RECORD.source.servers, SourceServer("10.0.0.6", 6379, is_primary=False))
    monkeypatch.setattr(cut_over, "present_source", lambda source, _: replace(source, servers=servers))
    with pytest.raises(Killed):
        cut_over.cut_over(ACCESS, False, print, print)
    assert records[0].source.servers == servers


def test_a_source_that_was_resharded_since_the_copy_is_not_cut_over(records, monkeypatch):
    servers = (SourceServer("10.0.0.5", 6379, slots=((0, 99),)), SourceServer("10.0.0.6", 6379, slots=((100, 16383),)))
    monkeypatch.setattr(cut_over, "present_source", lambda source, _: replace(source, servers=servers))
    with pytest.raises(CheckFailed, match="slots of the source have moved"):
        cut_over.cut_over(ACCESS, False, print, print)
    assert not records


def test_the_stack_stays_closed_while_applications_still_write(records: list[Record], next_starts: list[str]) -> None:
    with pytest.raises(CheckFailed, match="still write"):
        cut_over.cut_over(ACCESS, True, lambda _: None, lambda _: None)
    assert records[-1] == RECORD
    assert is_given_up(next_starts[-1])


@dataclass
class Return:
    """A stack that has taken over, and its source, in a return that finds no difference. `done` has what changes either."""

    server: Any
    done: list[str] = field(default_factory=list)
    lost: int = 0
    """Of 1,000 keys at the source, those that the stack has not."""
    state: State = "moved"
    closed_for: str | None = None

    def look(self, _: object) -> Observation:
        return observed(ACCESS.inventory, {"node-1": replace(primary("node-1"), closed_for=self.closed_for)})

    def record(self, _: str) -> Record:
        return replace(RECORD, state=self.state, users={"10.0.0.5:6379": ["user default on"]})


@pytest.fixture
def returning(monkeypatch: pytest.MonkeyPatch) -> Return:
    made = Return(MagicMock(are_stopped=False))
    made.server.read_writers.return_value = {"10.0.0.5:6379": []}
    made.server.count_keys.return_value = 5
    made.server.allow.side_effect = lambda _: made.done.append("the source accepts writes")

    def note(name: str) -> Callable[..., None]:
        return lambda *_: made.done.append(name)

    monkeypatch.setattr(cut_over, "telling_what_stays_closed", lambda *_: nullcontext())
    for name in ("start_relays", "stop_relays", "remove_relays", "stack_as_source", "prepared_record", "write_record"):
        monkeypatch.setattr(cut_over, name, MagicMock())
    for name in ("require_same_data", "require_same_time", "require_no_obstacle"):
        monkeypatch.setattr(cut_over, name, MagicMock())
    monkeypatch.setattr(cut_over, "stack_as_target", lambda _: "stack")
    for module in (cut_over, release):
        monkeypatch.setattr(module, "writable_source", lambda *_: nullcontext("source"))
        monkeypatch.setattr(module, "remove_checkpoints", lambda target, _: made.done.append(f"no notes at the {target}"))
    monkeypatch.setattr(release, "relay_containers", lambda *_: {1: "relay"})
    monkeypatch.setattr(cut_over, "forget_everything", note("forgotten"))
    monkeypatch.setattr(cut_over, "Flows", MagicMock())
    cut_over.Flows.return_value.mirror = None  # type: ignore[attr-defined]
    cut_over.Flows.return_value.count_surplus = lambda: (made.lost, 1000)  # type: ignore[attr-defined]
    cut_over.Flows.return_value.copy.side_effect = note("copied")  # type: ignore[attr-defined]
    monkeypatch.setattr(cut_over, "source_writes", lambda *_, **__: nullcontext(made.server))
    monkeypatch.setattr(cut_over, "read_record", made.record)
    monkeypatch.setattr(cut_over, "observe_stack", made.look)
    monkeypatch.setattr(cut_over, "require_room", lambda *_, **__: {})
    monkeypatch.setattr(cut_over, "present_source", lambda source, _: source)
    monkeypatch.setattr(return_risk, "stack_as_source", MagicMock())
    monkeypatch.setattr(return_risk, "source_writes", lambda _: nullcontext(made.server))
    monkeypatch.setattr(cut_over, "prepared_mark", MagicMock())
    monkeypatch.setattr(closed_nodes, "prepared_mark", MagicMock())
    monkeypatch.setattr(closed_nodes, "observe_stack", lambda _: observed(ACCESS.inventory, replicated(ACCESS.inventory)))
    monkeypatch.setattr(closed_nodes, "_run_on_all", lambda _containers, _nodes, script: made.done.append(script))
    return made


def go_back(discard: bool = False) -> None:
    cut_over.go_back(ACCESS, discard, lambda _: None, lambda _: None)


def test_no_node_starts_open_when_the_source_accepts_writes_again(returning: Return) -> None:
    """A return that is killed there leaves a stack whose nodes may restart at any time."""
    returning.server.allow.side_effect = kill
    with pytest.raises(Killed):
        go_back()
    assert "> /data/fenced" in returning.done[-2]
    cut_over.confirm(ACCESS)
    assert "rm -f /data/fenced" in returning.done[-2]


@pytest.mark.parametrize("error", [CheckFailed("late"), KeyboardInterrupt(), OSError("the terminal is gone")])
def test_a_return_that_fails_before_writes_move_leaves_the_stack_open(returning: Return, error: BaseException) -> None:
    cut_over.Flows.return_value.reach.side_effect = error  # type: ignore[attr-defined]
    with pytest.raises(type(error)):
        go_back()
    assert "rm -f /data/fenced" in returning.done[-2]
    assert returning.done[-1] == "no notes at the source"


def test_a_return_does_not_delete_what_only_the_source_holds(returning: Return) -> None:
    """The stack has lost a shard, or was made anew; applications may delete a few keys."""
    returning.lost = 101
    with pytest.raises(HoldsData, match=r"101 of 1,000 keys are at 10.*redis-topologies down --stack shop --data delete"):
        go_back()
    assert "copied" not in returning.done
    cut_over.remove_relays.assert_called_with("shop", cut_over.FROM_STACK)  # type: ignore[attr-defined]
    go_back(discard=True)
    assert "copied" in returning.done
    returning.lost = 100
    go_back()


@pytest.fixture
def abandoned(returning: Return, monkeypatch: pytest.MonkeyPatch) -> Return:
    """The same, for `abandon`."""
    for name, value in {
        "read_record": returning.record, "observe_stack": returning.look,
        "source_to_release": lambda *_: nullcontext(returning.server), "release_source": lambda _: None,
        "find_targets": lambda _: None, "empty": lambda *_: returning.done.append("emptied"),
        **dict.fromkeys(("give_up", "forget_everything"), lambda _: returning.done.append("forgotten")),
    }.items():  # fmt: skip
        monkeypatch.setattr(abandon, name, value)
    return returning


def test_a_source_with_the_only_copy_is_given_back(abandoned: Return) -> None:
    """And only then: a stack that has taken over is not left by mistake. A node that stayed closed would count as not moved."""
    with pytest.raises(CheckFailed, match="has taken over"):
        abandon.abandon(ACCESS)
    abandoned.server.count_keys.side_effect = [0, 5]
    assert not abandon.abandon(ACCESS)
    assert "rm -f /data/fenced" in abandoned.done[-2]
    assert abandoned.done[-1] == "forgotten"


@pytest.mark.parametrize(
    ("last_node", "is_emptied"),
    [
        (replace(blank("node-3"), closed_for="migration-from-shop"), True),
        (replace(blank("node-3"), closed_for=f"{CHECK}migration-from-shop"), True),  # restarted during a cut-over that was killed
        (blank("node-3"), False),
        (silent("node-3"), False),
    ],
)
def test_only_a_stack_that_was_closed_all_the_time_is_emptied(
    abandoned: Return, monkeypatch: pytest.MonkeyPatch, last_node: NodeState, is_emptied: bool
) -> None:
    """An application may have written where one node is open."""
    abandoned.state = "copying"
    closed = {name: replace(blank(name), closed_for="migration-from-shop") for name in ("node-1", "node-2")}
    monkeypatch.setattr(abandon, "observe_stack", lambda _: observed(ACCESS.inventory, {**closed, "node-3": last_node}))
    assert abandon.abandon(ACCESS) is is_emptied
    assert ("emptied" in abandoned.done) is is_emptied
    assert abandoned.done[-1] == "forgotten"


def test_nobody_writes_to_a_source_while_it_is_replaced(returning: Return) -> None:
    """Its users had got their rights back, with new passwords, and get these again."""
    returning.server.read_writers.return_value = {"10.0.0.5:6379": ["user default on #new"]}
    with pytest.raises(HoldsData, match="accepts writes again"):
        go_back()
    returning.server.refuse.assert_not_called()
    go_back(discard=True)
    returning.server.refuse.assert_called_once()
    returning.server.allow.assert_called_with({"10.0.0.5:6379": ["user default on", "user default on #new"]})


@pytest.mark.parametrize("command", [go_back, lambda: cut_over.confirm(ACCESS)])
def test_what_an_interrupted_cut_over_left_goes_before_anything_else(returning: Return, command: Callable[[], None]) -> None:
    """Its notes would be copied as data of the users, over those of the return."""
    command()
    assert returning.done[0] == "no notes at the stack"


def test_a_source_that_is_open_again_keeps_no_notes(returning: Return) -> None:
    """The return was killed between the two."""
    returning.state = "returned"
    go_back()
    assert returning.done[:2] == ["no notes at the source", "the source accepts writes"]
    assert "copied" not in returning.done


def test_a_stack_into_which_a_backup_is_restored_stays_closed(returning: Return) -> None:
    returning.closed_for = "nightly"
    with pytest.raises(Busy, match="restore of nightly has not ended"):
        go_back()
    with pytest.raises(Busy, match="restore of nightly has not ended"):
        cut_over.confirm(ACCESS)
    assert returning.done == []


class Stream:
    """Commands that come from the source, each of which is one byte long."""

    def __init__(self, commands: list[Command]) -> None:
        self._commands, self.offset = iter(commands), 0

    def next(self, _: float) -> tuple[Command, bytes]:
        self.offset += 1
        command = next(self._commands)
        return command, packed(*command)


@pytest.mark.parametrize(
    ("commands", "written"),
    [
        ([b"PING", b"SELECT 0"], False),
        ([b"LPUSH jobs 1", b"LPOP jobs"], True),  # leaves no key behind
        ([b"DEL expired", b"UNLINK gone", b"HDEL hash expired"], False),
        ([b"HDEL hash kept"], True),
        ([b"DEL lock"], True),
        ([b"DEL kept"], True),
        ([b"DEL session"], True),
    ],
)
def test_everything_but_an_expiry_comes_from_applications(commands: list[bytes], written: bool) -> None:
    left = {b"expired": 20, b"gone": -2, b"kept": -1, b"session": 3_600_000, b"lock": 20_000}

    def ask(*words: Any) -> Any:
        return [left[field] for field in words[4:]] if words[0] == "HPTTL" else left.get(words[1])

    flow: Any = Flow(cast(Relay, None), cast(Target, None), is_only=True)
    flow._shards = TargetShards(("node-1",), {})
    flow._databases = 16
    flow._stream = Stream([command.split() for command in commands])
    positions = dict.fromkeys((b"LPUSH", b"LPOP", b"DEL", b"UNLINK", b"HDEL"), ONE_KEY)
    flow._router = Router(flow._shards, positions, lambda _: [])
    flow._writers = {"node-1": SimpleNamespace(ask=ask, add=lambda *_: None, checkpoint_offset=0, size=0)}
    assert flow.is_written(len(commands)) is written
