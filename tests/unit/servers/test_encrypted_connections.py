"""The toolkit trusts the authority of a stack alone, and reaches its servers even when their certificates have expired."""

import select
import socket
import ssl
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import redis
from redis.connection import SSLConnection

from topologies.security.certificate_authority import Authority, expiry, issue, new_authority
from topologies.servers import connect
from topologies.servers.connect import connect_as_application, new_connection, open_client
from topologies.servers.timeouts import Timeouts
from topologies.servers.tls_handshake import certificate_of, certificate_on, fingerprint, fingerprint_at

TIMEOUTS = Timeouts(5.0, 5.0)
BEGAN = datetime.now(UTC) - timedelta(days=400)
AUTHORITY = new_authority("shop", BEGAN)
EXPIRED = issue(AUTHORITY, "node-1", ["127.0.0.1"], BEGAN)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[tuple[str, int]]:
    """Answers OK to everything, with a certificate that expired a month ago."""
    (tmp_path / "node.pem").write_text(EXPIRED)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "node.pem")

    def serve(listening: socket.socket) -> None:
        while True:
            try:
                connection, _ = listening.accept()
            except OSError:
                return
            try:
                with context.wrap_socket(connection, server_side=True) as encrypted:
                    while encrypted.recv(4096):
                        encrypted.sendall(b"+OK\r\n")
            except OSError:
                continue

    with socket.create_server(("127.0.0.1", 0)) as listening:
        threading.Thread(target=serve, args=(listening,), daemon=True).start()
        yield listening.getsockname()
        listening.shutdown(socket.SHUT_RDWR)


def test_a_server_whose_certificate_has_expired_can_be_reached_to_replace_it(server: tuple[str, int]) -> None:
    connection = new_connection(server, "admin", "secret", TIMEOUTS, True, AUTHORITY.certificates)
    connection.connect()
    shown = certificate_on(connection._sock)
    connection.disconnect()
    assert shown is not None
    assert shown.expires == expiry(EXPIRED).timestamp()
    assert shown.fingerprint == fingerprint(EXPIRED) == fingerprint_at(server)
    assert open_client(server, "admin", "secret", TIMEOUTS, AUTHORITY.certificates, protocol=2).set("a", "b")


def test_a_cluster_client_passes_every_tls_option_on_to_its_nodes() -> None:
    options = connect.client_options("app", "secret", ca=AUTHORITY.certificates)
    assert redis.cluster.cleanup_kwargs(**options).keys() >= {"ssl", "ssl_ca_data", "ssl_check_hostname"}


def test_applications_refuse_it(server: tuple[str, int]) -> None:
    with pytest.raises(ssl.SSLCertVerificationError, match="expired"):
        certificate_of(server, AUTHORITY.certificates, "127.0.0.1")


def test_processes_that_play_applications_refuse_it_too(server: tuple[str, int], monkeypatch: pytest.MonkeyPatch) -> None:
    for kind in (SSLConnection, connect._EncryptedConnection):
        monkeypatch.setattr(kind, "_wrap_socket_with_ssl", kind._wrap_socket_with_ssl)  # undone afterwards
    connect_as_application()
    for client in (
        open_client(server, "app", "secret", TIMEOUTS, AUTHORITY.certificates),
        redis.Redis(*server, ssl=True, ssl_ca_data=AUTHORITY.certificates),
    ):
        with pytest.raises(redis.ConnectionError, match="expired"):
            client.ping()


def test_session_tickets_do_not_count_as_an_unread_answer_when_nobody_logs_in(server: tuple[str, int]) -> None:
    client = open_client(server, None, "", TIMEOUTS, AUTHORITY.certificates, protocol=2)
    connection: Any = client.connection_pool.make_connection()
    connection.connect()
    select.select([connection._sock], [], [], 1)  # the server sends them after the handshake
    assert not connection.can_read()
    connection.disconnect()


@pytest.mark.parametrize("other", [new_authority("shop"), new_authority("another")], ids=["of the same name", "of another name"])
def test_no_password_is_sent_to_a_server_of_another_authority(server: tuple[str, int], other: Authority) -> None:
    with pytest.raises(redis.ConnectionError, match="CERTIFICATE_VERIFY_FAILED"):
        new_connection(server, "admin", "secret", TIMEOUTS, True, other.certificates).connect()
