"""The server of metrics has no login, so what its clients can take of an agent is bounded."""

import socket
from contextlib import ExitStack
from threading import Thread

from tests.waiting import wait_until
from topologies.monitoring.exposition import metrics_server

MOST_CONNECTIONS = 3


def is_served(connection):
    try:
        connection.sendall(b"GET / HTTP/1.1\r\n\r\n")
        return connection.recv(4096).startswith(b"HTTP/1.1 200")
    except ConnectionError:
        return False


def test_further_connections_are_closed_until_one_ends():
    with metrics_server(("127.0.0.1", 0), lambda _path: "up 1\n", MOST_CONNECTIONS) as server, ExitStack() as held:
        Thread(target=server.serve_forever, daemon=True).start()
        held.callback(server.shutdown)

        def connect():
            return held.enter_context(socket.create_connection(server.server_address, 30))

        connections = [connect() for _ in range(MOST_CONNECTIONS)]
        assert all(map(is_served, connections))
        assert not is_served(connect())

        connections[0].close()
        wait_until("a free thread", lambda: "" if is_served(connect()) else "none", 30)
