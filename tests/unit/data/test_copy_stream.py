"""How keys are passed on (topologies/data/copy/stream.py), against a scratch server and targets that are played here."""

import socket
import threading
from collections import deque
from collections.abc import Iterator, Sequence
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.unit.observations import inventory_of
from topologies.data.copy import stream as module
from topologies.data.copy.large_keys import copy_in_parts
from topologies.data.copy.stream import CopyNotes, stream
from topologies.data.copy.target_shards import TargetConnection, TargetMoved, TargetShards
from topologies.data.scratch_server import ScratchConnection
from topologies.errors import CheckFailed, ToolkitError
from topologies.servers.server_connection import Refused

KEYS = [b"key:%d" % number for number in range(95)]
STEP = 10
PACKED = 3


class Server:
    """A scratch server: SCAN gives `STEP` keys at a time, the script at most `PACKED` of their values."""

    notes_database = 16

    def __init__(self) -> None:
        self.replies: deque[Any] = deque()
        self.most_waiting = 0
        self.notes: dict[str, str] = {}

    def ask(self, *command: Any) -> Any:
        assert not self.replies, "a question in between would get the answer to another one"
        self.send(*command)
        return self.receive()

    def send(self, *command: Any) -> None:
        self.replies.append(self._answer(*command))
        self.most_waiting = max(self.most_waiting, len(self.replies))

    def receive(self) -> Any:
        return self.replies.popleft()

    def skip(self, replies: int) -> None:
        for _ in range(replies):
            self.receive()

    def _answer(self, word: str, *more: Any) -> Any:
        if word == "INFO":
            return b"db0:keys=95"
        if word == "GET":
            return self.notes.get(more[0])
        if word == "SET":
            self.notes[more[0]] = more[1]
        if word == "SCAN":
            at = int(more[0])
            following = at + STEP if at + STEP < len(KEYS) else 0
            return [str(following).encode(), KEYS[at : at + STEP]]
        if word == "EVAL_RO":
            keys = more[4:][:PACKED]
            return [[b"value"] * len(keys), [-1] * len(keys), b"s" * len(keys), []]
        return b"OK"


class Target:
    """Takes keys; fails once after `fails_after` pushes."""

    def __init__(self, fails_after: int = 10_000) -> None:
        self.keys: list[bytes] = []
        self.left = fails_after

    def push(self, commands: bytes, count: int) -> None:
        self.left -= 1
        if self.left == 0:
            raise TargetMoved("it is gone")
        keys = [line for line in commands.split(b"\r\n") if line.startswith(b"key:")]
        assert len(keys) == count
        self.keys += keys

    def settle(self) -> None: ...

    def select(self, database: int) -> None: ...


def passed(server: Server, targets: Sequence[Target]) -> module.CopyPosition:
    names = [f"node-{number}" for number in range(len(targets))]
    shards = TargetShards(tuple(names), {slot: names[slot % len(names)] for slot in range(16384)})
    connections = cast(dict[str, TargetConnection], dict(zip(names, targets, strict=True)))
    return stream(cast(ScratchConnection, server), connections, shards, lambda *_: None, lambda: None)


@pytest.fixture(autouse=True)
def short_stretches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "STEPS_PER_NOTE", 2)


def test_every_key_arrives_once_and_the_server_is_asked_ahead() -> None:
    server, targets = Server(), [Target(), Target()]
    done = passed(server, targets)
    assert sorted(targets[0].keys + targets[1].keys) == sorted(KEYS)
    assert (done.keys, done.finished) == (len(KEYS), True)
    assert server.most_waiting > 2


def test_after_a_failover_of_a_target_it_goes_on_at_the_last_note_on_the_same_connection() -> None:
    server, targets = Server(), [Target(), Target(fails_after=9)]
    with pytest.raises(TargetMoved):
        passed(server, targets)
    noted = CopyNotes(cast(ScratchConnection, server)).read("position")
    assert 0 < noted["keys"] < len(KEYS)
    assert passed(server, targets).keys == len(KEYS)
    assert set(targets[0].keys + targets[1].keys) == set(KEYS)


@pytest.fixture
def wire() -> Iterator[tuple[TargetConnection, socket.socket]]:
    """A target and the other end of its connection."""
    ours, theirs = socket.socketpair()
    target = TargetConnection.__new__(TargetConnection)
    target.node = cast(Any, SimpleNamespace(name="node-1"))
    target._connection = SimpleNamespace(
        _sock=ours, send_packed_command=lambda packed, **_: ours.sendall(b"".join(packed)), disconnect=lambda: None
    )
    target._waiting = 0
    target._socket_lock = threading.Lock()
    target._keepalive = None
    target._inventory = inventory_of("standalone", memory={"maxmemory": "64mb"})
    yield target, theirs
    ours.close()
    theirs.close()


def test_answers_are_counted_however_they_are_cut(wire: tuple[TargetConnection, socket.socket]) -> None:
    target, server = wire
    target.push(b"three commands", 3)
    server.sendall(b"+OK\r\n+O")
    server.sendall(b"K\r")
    server.sendall(b"\n+OK\r\n")
    target.settle()
    target.push(b"one more", 1)
    assert server.recv(100) == b"three commandsone more"


@pytest.mark.parametrize(
    ("answer", "kind", "said"),
    [
        (b"-MOVED 12 10.0.0.9:6379", TargetMoved, "MOVED"),
        (b"-READONLY You can't write against a read only replica.", TargetMoved, "read only"),
        (b"-CLUSTERDOWN The cluster is down", TargetMoved, "down"),
        (b"-OOM command not allowed when used memory > 'maxmemory'.", CheckFailed, "--set memory.maxmemory=128mb`"),
        (b"-ERR DUMP payload version or checksum are wrong", CheckFailed, "newer engine"),
        (b"-ERR something else", CheckFailed, "refused a key: ERR something else"),
    ],
)
def test_one_refusal_among_many_answers_is_told(
    wire: tuple[TargetConnection, socket.socket], answer: bytes, kind: type[ToolkitError], said: str
) -> None:
    target, server = wire
    target.push(b"", 3)
    server.sendall(b"+OK\r\n" + answer + b"\r\n+OK\r\n")
    with pytest.raises(kind, match=said):
        target.settle()


def test_a_target_that_closes_the_connection_is_gone(wire: tuple[TargetConnection, socket.socket]) -> None:
    target, server = wire
    target.push(b"", 2)
    server.sendall(b"+OK\r\n")
    server.close()
    with pytest.raises(TargetMoved, match="node-1 is gone"):
        target.settle()


def test_a_refused_step_is_no_refusal_of_a_target() -> None:
    class Refusing(Server):
        def receive(self) -> Any:
            answer = super().receive()
            if isinstance(answer, list) and self.replies:
                raise Refused("no")
            return answer

    with pytest.raises(Refused):
        passed(Refusing(), [Target()])


def test_a_large_key_goes_into_the_database_that_was_selected(monkeypatch: pytest.MonkeyPatch) -> None:
    """As seen: its parts went into database 0, and all keys after it."""
    sent: list[Any] = []

    def take(commands: list[Any]) -> list[Any]:
        sent.extend(commands)
        return [b"OK"] * len(commands)

    target = TargetConnection.__new__(TargetConnection)
    target._waiting, target._database = 0, 0
    monkeypatch.setattr(target, "ask", lambda *command: sent.append(command))
    monkeypatch.setattr(target, "try_all", take)

    class Scratch:
        def ask(self, command: str, *_: Any) -> Any:
            return {"STRLEN": 3, "GETRANGE": b"abc"}[command]

    target.select(3)
    copy_in_parts(cast(ScratchConnection, Scratch()), target, b"key", "string", -1)
    target.select(3)
    assert sent == [("SELECT", 3), ("DEL", b"key"), ("APPEND", b"key", b"abc")]


def test_a_field_that_expires_while_its_hash_is_copied_does_not_stay_for_ever() -> None:
    class Scratch:
        def ask(self, command: str, *_: Any) -> Any:
            scanned = [b"0", [b"gone", b"1", b"lasting", b"2", b"later", b"3"]]
            return {"MEMORY": 100, "HLEN": 3, "HSCAN": scanned, "HPEXPIRETIME": [-2, -1, 1234]}[command]

    class Taker:
        def ask_here(self, commands: list[Any]) -> list[Any]:
            written.extend(commands)
            return [1] * len(commands)

    written: list[Any] = []
    copy_in_parts(cast(ScratchConnection, Scratch()), cast(TargetConnection, Taker()), b"key", "hash", -1)
    assert written[2:] == [("HPEXPIREAT", b"key", 1234, "FIELDS", 1, b"later"), ("HDEL", b"key", b"gone")]
