"""Reading a source that accepts no replica, key by key."""

import socket
import threading
from collections.abc import Sequence
from contextlib import closing
from queue import Empty, SimpleQueue
from types import SimpleNamespace
from typing import Any, cast

import pytest

from topologies.errors import CheckFailed
from topologies.migration import mirror
from topologies.migration.mirror import KeyFollower, Mirror
from topologies.migration.notifications import Events
from topologies.migration.relay import Relay
from topologies.migration.server_flow import Flow, FlowProgress
from topologies.migration.source_flows import Flows
from topologies.migration.source_server import Login, SourceServer
from topologies.migration.target import Target
from topologies.servers.connect import open_client
from topologies.servers.server_connection import Refused


class Server:
    """Databases in memory: type, value and expiry of each key. Every question about an expiry takes a millisecond."""

    def __init__(self, data: dict[int, dict[bytes, tuple[bytes, bytes, int]]] | None = None) -> None:
        self.data, self.restored, self._now = data or {}, 0, 0

    def ask(self, *command: Any) -> Any:
        return self._answer(0, command)

    def ask_all(self, commands: Sequence[tuple[Any, ...]]) -> list[Any]:
        return [b"OK", *(self._answer(commands[0][1], command) for command in commands[1:])]

    def try_all(self, commands):
        return [self.ask(*command) for command in commands]

    def close(self) -> None:
        return

    def _answer(self, database: int, command: tuple[Any, ...]) -> Any:
        keys = self.data.setdefault(database, {})
        match command:
            case ("INFO", "keyspace"):
                return "".join(f"db{number}:keys={len(found)}\r\n" for number, found in self.data.items() if found).encode()
            case ("SCAN", *_):
                return [b"0", list(keys)]
            case ("PTTL", name):
                self._now += 1
                return keys[name][2] - self._now if name in keys else -2
            case ("TYPE" | "DUMP" as what, name):
                return keys[name][what == "DUMP"] if name in keys else None
            case ("EXISTS", name):
                return int(name in keys)
            case ("DEL", name):
                keys.pop(name, None)
            case ("RESTORE", name, expiry, value, *_):
                self.restored += 1
                keys[name] = (b"", value, expiry)
        return b""


class Reported:
    """Events that a test sends."""

    def __init__(self, _: object) -> None:
        self._messages: SimpleQueue[list[bytes]] = SimpleQueue()

    def ping(self) -> None:
        self._messages.put([b"pong", b""])

    def send(self, channel: bytes, event: bytes) -> None:
        self._messages.put([b"pmessage", b"", channel, event])

    def next(self, seconds: float) -> list[bytes] | None:
        try:
            return self._messages.get(timeout=seconds + 0.001)
        except Empty:
            return None


def follow(monkeypatch: pytest.MonkeyPatch, source: Server, copy: Server, events: Reported) -> KeyFollower:
    monkeypatch.setattr(mirror, "binary_client", lambda *_: source)
    monkeypatch.setattr(mirror, "binary_connection", lambda *_: source)
    monkeypatch.setattr(mirror, "Events", lambda _: events)
    place = SourceServer("10.0.0.5", 6379, databases=1)
    return KeyFollower(place, Login(), cast(Relay, SimpleNamespace(connect=lambda: copy)), knows_times=False)


def test_databases_that_came_into_use_later_are_read(monkeypatch: pytest.MonkeyPatch) -> None:
    source = Server({1: {b"job": (b"string", b"value", 0)}})
    copy = Server({2: {b"gone": (b"string", b"value", 0)}})
    follower = follow(monkeypatch, source, copy, Reported(None))
    follower.settle(10)
    follower.close()
    assert copy.data[1].keys() == {b"job"}
    assert not copy.data[2]


def test_a_stream_is_written_again_only_when_it_has_changed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Before Redis 7.0 only the remaining TTL can be read, and its decrease is not a change."""
    source, copy, events = Server({0: {b"log": (b"stream", b"value", 60_000)}}), Server(), Reported(None)
    follower = follow(monkeypatch, source, copy, events)
    follower.settle(10)
    follower.settle(10)
    assert copy.restored == 1
    source.data[0][b"log"] = (b"stream", b"value", 90_000)
    events.send(b"__keyspace@0__:log", b"expire")
    follower.settle(10)
    follower.close()
    assert copy.data[0][b"log"][2] > 80_000


@pytest.mark.parametrize(
    ("events", "written"),
    [
        (["session hexpired", "other expired", "session hexpired", "session del"], False),
        (["session hexpired", "other del"], True),
        (["session hdel"], True),
        (["redis-topologies:probe:1 set", "redis-topologies:probe:1 del"], False),
        (["session hexpired", "session del", "session del"], True),
    ],
)
def test_what_expires_is_no_write_of_an_application(monkeypatch: pytest.MonkeyPatch, events: list[str], written: bool) -> None:
    """A source whose hash fields keep expiring can still be migrated."""
    source, reported = Server({0: {b"session": (b"hash", b"value", 0)}}), Reported(None)
    follower = follow(monkeypatch, source, Server(), reported)
    follower.settle(10)
    before = follower.written
    for key, event in map(str.split, events):
        reported.send(f"__keyspace@0__:{key}".encode(), event.encode())
    follower.settle(10)
    follower.close()
    assert (follower.written > before) is written


def test_a_consumer_group_that_changes_is_a_write_that_nobody_reports(monkeypatch: pytest.MonkeyPatch) -> None:
    source = Server({0: {b"log": (b"stream", b"value", 0)}})
    follower = follow(monkeypatch, source, Server(), Reported(None))
    follower.settle(10)
    follower.settle(10)
    assert follower.written == 0
    source.data[0][b"log"] = (b"stream", b"changed value", 0)
    follower.settle(10)
    follower.close()
    assert follower.written == 1


def test_an_event_may_arrive_in_parts() -> None:
    """The connection is redis-py's own, with its login."""
    first, rest = b"*4\r\n$8\r\npmessage\r\n$1\r\n*\r\n$16\r\n__keysp", b"ace@0__:a\r\n$3\r\nset\r\n"
    steps: SimpleQueue[bytes] = SimpleQueue()
    with socket.create_server(("127.0.0.1", 0)) as listening:

        def serve() -> None:
            accepted, _ = listening.accept()
            with accepted:
                while b"PSUBSCRIBE" not in (data := accepted.recv(4096)):
                    accepted.sendall(b"+OK\r\n" * data.count(b"*"))
                accepted.sendall(b"*3\r\n$10\r\npsubscribe\r\n$1\r\n*\r\n:1\r\n" + first)
                while part := steps.get():
                    accepted.sendall(part)

        server = threading.Thread(target=serve, daemon=True)
        server.start()
        with open_client(listening.getsockname(), "guest", "secret", protocol=2) as client:
            events = Events(client)
            assert events.next(0.05) is None
            steps.put(rest)
            assert events.next(5) == [b"pmessage", b"*", b"__keyspace@0__:a", b"set"]
            steps.put(b"")
            server.join(5)
            with pytest.raises(ConnectionError):
                events.next(5)


def test_flows_follow_while_a_new_process_reads_all_keys_again() -> None:
    """A relay cannot buffer all keys until they are read."""
    followed = []

    def follow(wait: bool) -> None:
        followed.append(wait)

    again = SimpleNamespace(await_complete=lambda report: [report(number) for number in range(3)])
    target = SimpleNamespace(find_shards=lambda: None)
    flows = Flows([], cast(Target, target), print, lambda _: None, cast(Mirror, again))
    flow = SimpleNamespace(
        open=lambda _: True, follow=follow, stale=0, lag_bytes=lambda: 0, openings=1,
        progress=FlowProgress(),
    )  # fmt: skip
    flows.flows = [cast(Flow, flow)]
    assert flows.open()
    assert len(followed) == 3


def test_functions_that_the_login_cannot_read_are_not_left_behind_silently(monkeypatch: pytest.MonkeyPatch) -> None:
    class Restricted(Server):
        libraries = 0

        def ask(self, *command: Any) -> Any:
            if command[0] == "FUNCTION":
                raise Refused("NOPERM")
            return b"number_of_libraries:%d" % self.libraries if command == ("INFO", "memory") else super().ask(*command)

    source = Restricted()
    with closing(follow(monkeypatch, source, Server(), Reported(None))) as follower:
        follower.settle(10)
        source.libraries = 1
        with pytest.raises(CheckFailed, match="allow FUNCTION"):
            follower.settle(10)
