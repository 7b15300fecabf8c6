"""Threads share the client of a Docker host."""

import socket
import ssl
from contextlib import closing

import certifi
import pytest
import requests
from docker.tls import TLSConfig

from topologies.docker.engine.api_client import ApiConnection


def test_no_two_connections_share_a_tls_context(monkeypatch):
    contexts = []

    def refuse(context, *_arguments, **_options):
        contexts.append(context)
        raise ssl.SSLError

    monkeypatch.setattr(ssl.SSLContext, "wrap_socket", refuse)
    with socket.create_server(("127.0.0.1", 0)) as server:
        address, tls = f"tcp://127.0.0.1:{server.getsockname()[1]}", TLSConfig(ca_cert=certifi.where(), verify=True)
        with closing(ApiConnection(address, version="1.41", tls=tls)) as client:
            for _ in range(2):
                with pytest.raises(requests.exceptions.SSLError):
                    client.ping()
    first, second = contexts
    assert first is not second
    assert second.verify_mode == ssl.CERT_REQUIRED
