"""How long a relay waits for the data of its source, and which port it gets."""

import socket
from types import SimpleNamespace
from typing import Any, cast

import pytest
from docker.models.containers import Container

from topologies.errors import Unreachable
from topologies.migration import relay
from topologies.migration.relay import Relay
from topologies.spec.checks.network import OUTGOING_PORTS


class Clock:
    """Time that passes only while somebody sleeps."""

    def __init__(self) -> None:
        self.now = 1000.0

    def time(self) -> float:
        return self.now

    monotonic = time

    def sleep(self, _: float) -> None:
        self.now += 1


@pytest.mark.parametrize(
    ("fields", "logs_every", "arrives"),
    [
        ({"master_sync_last_io_seconds_ago": "9", "master_sync_read_bytes": "0"}, 60, True),  # it saves to its disk first
        ({}, 10_000, True),  # it ends another snapshot first
        ({}, 60, False),  # it is silent: the relay connects again and again
        ({"master_sync_last_io_seconds_ago": "90", "master_sync_read_bytes": "5"}, 60, False),
    ],
)
def test_a_source_that_is_busy_is_not_silent(
    monkeypatch: pytest.MonkeyPatch, fields: dict[str, str], logs_every: int, arrives: bool
) -> None:
    clock = Clock()
    began = clock.now

    def logs(since: float = 0, **_: int) -> bytes:
        return b"Timeout connecting to the MASTER" if clock.now - (clock.now - began) % logs_every >= since else b""

    def info(_: Relay) -> dict[str, Any]:
        return {"master_link_status": "up", "loading": "0"} if clock.now - began > 600 else fields

    monkeypatch.setattr(relay, "time", clock)
    monkeypatch.setattr(Relay, "_info", info)
    one = Relay(cast(Container, SimpleNamespace(name="relay", logs=logs)), 1, "", 1)
    if arrives:
        one.await_copy(lambda *_: None)
    else:
        with pytest.raises(Unreachable, match="sent nothing"):
            one.await_copy(lambda *_: None)


def test_a_relay_gets_a_free_port_that_linux_gives_to_no_outgoing_connection(monkeypatch):
    port = relay._free_port()
    assert port >= OUTGOING_PORTS.stop
    monkeypatch.setattr(relay, "PORTS", range(port, port + 1))
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", port))
        with pytest.raises(Unreachable, match=f"no port from {port}"):
            relay._free_port()


def test_a_relay_has_its_route_however_much_its_modules_have_logged_since(monkeypatch):
    lines = [f"Non blocking {relay.CONNECTED} the event.", *["<search> Loading"] * 1000]
    monkeypatch.setattr(Relay, "_info", lambda _: {"loading": "0"})
    container = SimpleNamespace(name="relay", logs=lambda tail: "\n".join(lines if tail == "all" else lines[-tail:]).encode())
    assert Relay(container, 1, "", 1).has_route()
