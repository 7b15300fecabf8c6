"""The tunnel, with a local shell in place of `docker exec`, and the refusals of a remote engine."""

import socket

import pytest

from topologies.backup.restore import rehearsal
from topologies.docker.network import remote_engine
from topologies.docker.network.remote_engine import is_engine_remote, tunnel
from topologies.errors import Unreachable

HANG_SECONDS = 30


@pytest.mark.parametrize(
    ("address", "is_remote"),
    [
        ("unix:///none.sock", False),
        ("tcp://127.0.0.1:2375", False),
        ("ssh://ops@127.0.0.1", True),
        ("tcp://192.0.2.1:2376", True),
    ],
)
def test_an_engine_is_remote_unless_it_shares_the_loopback_address(monkeypatch, address, is_remote):
    monkeypatch.setattr(remote_engine, "address_of", lambda: address)
    assert is_engine_remote() == is_remote


@pytest.mark.parametrize("client_closes", [True, False])
def test_a_tunnel_passes_every_byte_and_the_end_of_the_connection(monkeypatch, client_closes):
    monkeypatch.setattr(remote_engine, "docker_command", lambda: ["sh", "-c", 'shift 3; exec "$@"', "docker"])
    with socket.create_server(("127.0.0.1", 0)) as listener, tunnel("scratch", listener.getsockname()[1]) as port:
        listener.settimeout(HANG_SECONDS)
        with socket.create_connection(("127.0.0.1", port), HANG_SECONDS) as client, listener.accept()[0] as server:
            server.settimeout(HANG_SECONDS)
            sender, receiver = (client, server) if client_closes else (server, client)
            sender.sendall(bytes(range(256)))
            sender.close()
            with receiver.makefile("rb") as stream:
                assert stream.read() == bytes(range(256))


def test_a_rehearsal_on_a_remote_engine_is_refused_and_not_recorded_as_failed(monkeypatch):
    monkeypatch.setattr(remote_engine, "is_engine_remote", lambda: True)
    monkeypatch.setattr(rehearsal, "run_job", lambda *_: pytest.fail("a job was started"))
    with pytest.raises(Unreachable, match="needs Docker on this machine"):
        rehearsal.rehearse(None, None, "latest", print)
