"""Opens every connection to a Redis server: the only place that sets retries, the login and TLS.

It needs nothing but redis-py, because client containers use it too.
"""

import functools
import socket
import ssl
import tempfile
from dataclasses import dataclass, field
from typing import Any

import redis
import redis.cluster
from redis.backoff import NoBackoff
from redis.connection import Connection, SSLConnection
from redis.retry import Retry

from topologies.servers.resp import packed
from topologies.servers.timeouts import DEFAULT_TIMEOUTS, Timeouts
from topologies.util.tls import client_context, node_context

_Connection: Any = Connection
_SSLConnection: Any = SSLConnection
"""redis-py's connection classes carry no type hints."""

# Options that turn redis-py's CLIENT SETINFO on or off. A client that sends neither AUTH nor SETINFO mistakes a TLS server's
# session tickets for an unread reply.
if redis.VERSION >= (7, 2):
    from redis.driver_info import DriverInfo

    # Created once: redis-py reads its version from a file for this, and would repeat that for each cluster node.
    _WITH_NAME: dict[str, Any] = {"driver_info": DriverInfo()}
    _WITHOUT_NAME: dict[str, Any] = {"driver_info": None}
else:  # Celery's kombu allows only older versions
    _WITH_NAME, _WITHOUT_NAME = {}, {"lib_name": None, "lib_version": None}

WITHOUT_STRICT_CHECKS = {"ssl_exclude_verify_flags": [ssl.VERIFY_X509_STRICT]} if redis.VERSION >= (7, 0) else {}
"""Makes redis-py's own context accept what `client_context` accepts."""

# Older cluster clients silently drop this option, and would accept a certificate for any name.
if "ssl_check_hostname" not in redis.cluster.REDIS_ALLOWED_KEYS:
    redis.cluster.REDIS_ALLOWED_KEYS += ("ssl_check_hostname",)  # type: ignore[assignment]

ANY_NAME = "*"


@dataclass(frozen=True)
class ForeignTls:
    """TLS settings, apart from the CA, for a server outside a stack.

    `certificate` is the client's, with its key, in PEM form. `name` is what the server's certificate must be valid for, when
    that is not its address; ANY_NAME accepts every certificate of the authority.
    """

    certificate: str = field(default="", repr=False)
    name: str = ""


@functools.cache
def foreign_encryption(ca: str, tls: ForeignTls) -> ssl.SSLContext:
    """Build the SSL context for a server outside a stack. Raises ssl.SSLError if the certificates cannot be read."""
    context = client_context(ca)
    context.check_hostname = tls.name != ANY_NAME
    if tls.certificate:
        with tempfile.NamedTemporaryFile("w") as file:  # the ssl module reads keys only from files; this one has mode 0600
            file.write(tls.certificate)
            file.flush()
            context.load_cert_chain(file.name, password="")  # without a password, OpenSSL would prompt for one
    return context


class _EncryptedConnection(_SSLConnection):  # type: ignore[misc]
    """A TLS connection with a cached context. redis-py would load and trust the system's CAs, at 0.02 s per connection."""

    def _wrap_socket_with_ssl(self, sock: socket.socket) -> ssl.SSLSocket:
        return node_context(self.ca_data).wrap_socket(sock, server_hostname=self.host)


@functools.cache
def _encrypted_connection(tls: ForeignTls | None) -> Any:
    """The class of encrypted connections to nodes of a stack (None), or to another server."""
    if tls is None:
        return _EncryptedConnection
    name = "" if tls.name == ANY_NAME else tls.name

    def wrap(connection: Any, sock: socket.socket) -> ssl.SSLSocket:
        return foreign_encryption(connection.ca_data, tls).wrap_socket(sock, server_hostname=name or connection.host)

    return type("ForeignConnection", (_SSLConnection,), {"_wrap_socket_with_ssl": wrap})


def connect_as_application() -> None:
    """Make all later TLS connections of this process reject expired certificates, as applications do.

    It is for processes that simulate applications. Cluster and Sentinel clients then use the cached SSL context too.
    """

    def wrap(connection: Any, sock: socket.socket) -> ssl.SSLSocket:
        return node_context(connection.ca_data, checks_dates=True).wrap_socket(sock, server_hostname=connection.host)

    kinds: tuple[Any, ...] = (SSLConnection, _EncryptedConnection)
    for kind in kinds:
        kind._wrap_socket_with_ssl = wrap


def client_options(
    username: str | None, password: str, timeouts: Timeouts = DEFAULT_TIMEOUTS, retries: int | None = None, ca: str = ""
) -> dict[str, Any]:
    """The common arguments of all redis-py clients, including cluster and Sentinel clients.

    `retries` None keeps redis-py's default. `ca` (PEM) turns TLS on, with verification of the server's certificate and address.
    """
    options = {
        "username": username,
        "password": password,
        "socket_connect_timeout": timeouts.connect_seconds,
        "socket_timeout": timeouts.command_seconds,
        **_WITH_NAME,
        **({"ssl": True, "ssl_ca_data": ca, "ssl_check_hostname": True, **WITHOUT_STRICT_CHECKS} if ca else {}),
    }
    return options if retries is None else {**options, "retry": Retry(NoBackoff(), retries)}


def open_client(
    address: tuple[str, int],
    username: str | None,
    password: str,
    timeouts: Timeouts = DEFAULT_TIMEOUTS,
    ca: str = "",
    tls: ForeignTls | None = None,
    **options: Any,
) -> redis.Redis:
    """Create a client of one server, without retries. `options` go to redis-py and override the defaults."""
    host, port = address
    client = redis.Redis(host=host, port=port, **{**client_options(username, password, timeouts, 0, ca), **options})
    if ca:
        client.connection_pool.connection_class = _encrypted_connection(tls)
    return client


def take_connection(client: redis.Redis) -> Any:
    """A connection from the client's pool. Closing the client closes it."""
    pool: Any = client.connection_pool
    return pool.get_connection() if redis.VERSION >= (5, 3) else pool.get_connection("PING")


class _Packer:
    """redis-py's own packer inspects every word in Python first, which takes a quarter of the time of comparing keys."""

    def pack(self, *words: str | bytes | int) -> list[bytes]:
        return [packed(*words)]


def new_connection(
    address: tuple[str, int],
    username: str,
    password: str,
    timeouts: Timeouts,
    decode: bool,
    ca: str = "",
    tls: ForeignTls | None = None,
) -> Any:
    """Create a single redis-py connection, not yet connected. Replies are text if `decode`, else bytes."""
    host, port = address
    options = client_options(username, password, timeouts, 0, ca)
    coding = {"decode_responses": True, "encoding_errors": "replace"} if decode else {"command_packer": _Packer()}
    kind = _encrypted_connection(tls) if options.pop("ssl", False) else _Connection
    return kind(host=host, port=port, protocol=2, **{**options, **_WITHOUT_NAME}, **coding)


def open_socket(address: tuple[str, int], timeouts: Timeouts, ca: str = "") -> socket.socket:
    """A bare connection, for the replication protocol, which redis-py does not speak. Raises OSError."""
    opened = socket.create_connection(address, timeouts.connect_seconds)
    opened.settimeout(timeouts.command_seconds)
    return node_context(ca).wrap_socket(opened, server_hostname=address[0]) if ca else opened


def is_redis_at(address: tuple[str, int], seconds: float, ca: str = "") -> bool:
    """Whether a Redis server answers PING there. Connecting is not enough: a proxy may accept connections to any address."""
    try:
        with open_socket(address, Timeouts(seconds, seconds), ca) as opened:
            opened.sendall(b"PING\r\n")
            return opened.recv(1) in (b"+", b"-")
    except OSError:
        return False
