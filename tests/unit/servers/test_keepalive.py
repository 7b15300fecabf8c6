"""The empty lines that keep a connection open never land inside a command."""

import socket
import threading

import pytest

from topologies.servers.keepalive import Keepalive


def test_it_writes_only_while_nobody_else_uses_the_socket_and_not_after_its_end():
    ours, server = socket.socketpair()
    lock = threading.Lock()
    with ours, server:
        with lock:
            keepalive = Keepalive(ours, lock, timeout_seconds=1)
            server.settimeout(0.5)
            with pytest.raises(TimeoutError):
                server.recv(1)
        server.settimeout(30)
        assert server.recv(1) == b"\n"
        keepalive.end()
        assert "keepalive" not in {thread.name for thread in threading.enumerate()}
