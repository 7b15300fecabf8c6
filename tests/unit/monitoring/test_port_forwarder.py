"""The port of Prometheus, on an engine that lets other machines in."""

import socket
from contextlib import contextmanager
from threading import Thread

import pytest

from topologies.monitoring.exposition import metrics_server
from topologies.monitoring.local_http import fetch
from topologies.monitoring.port_forwarder import port_forwarder
from topologies.util import one_hop

ANY_PORT = ("127.0.0.1", 0)


@contextmanager
def running(server):
    with server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.server_address
        server.shutdown()


def test_a_long_answer_arrives_whole():
    answer = "series 1\n" * 200_000
    with running(metrics_server(ANY_PORT, lambda _: answer)) as target, running(port_forwarder(ANY_PORT, target)) as address:
        assert fetch(address, "/") == answer


def test_a_client_is_not_kept_waiting_while_prometheus_starts():
    with socket.socket() as closed:
        closed.bind(ANY_PORT)
        with running(port_forwarder(ANY_PORT, closed.getsockname())) as address, socket.create_connection(address, 30) as client:
            assert client.recv(1) == b""


@pytest.mark.parametrize("is_exposed", [True, False])
def test_only_an_exposed_engine_limits_the_hops(monkeypatch, is_exposed):
    """On Docker Desktop, a published port is more than one hop away."""
    if is_exposed:
        monkeypatch.setenv(one_hop.VARIABLE, "yes")
    for server in (port_forwarder(ANY_PORT, ANY_PORT), metrics_server(ANY_PORT, str)):
        with server:
            assert (server.socket.getsockopt(socket.IPPROTO_IP, socket.IP_TTL) == 1) == is_exposed
