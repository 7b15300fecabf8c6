"""The tunnel, with a local shell in place of `docker exec`."""

import socket

import pytest

from topologies.docker.network import remote_engine
from topologies.docker.network.remote_engine import tunnel

HANG_SECONDS = 30


@pytest.mark.parametrize("client_closes", [True, False])
def test_a_tunnel_passes_every_byte_and_the_end_of_the_connection(monkeypatch, client_closes):
    monkeypatch.setattr(remote_engine, "exec_command", lambda _container: [])
    with socket.create_server(("127.0.0.1", 0)) as listener, tunnel("scratch", listener.getsockname()[1]) as port:
        listener.settimeout(HANG_SECONDS)
        with socket.create_connection(("127.0.0.1", port), HANG_SECONDS) as client, listener.accept()[0] as server:
            server.settimeout(HANG_SECONDS)
            sender, receiver = (client, server) if client_closes else (server, client)
            sender.sendall(bytes(range(256)))
            sender.close()
            with receiver.makefile("rb") as stream:
                assert stream.read() == bytes(range(256))
