"""Asks all servers for their roles at the same moment, over connections that stay open: an answer costs a server microseconds.

redis_exporter needs some hundred times as long for everything that it reports. So it is asked rarely, and a failover is still
noticed within a second.
"""

import time
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from redis.exceptions import RedisError

from topologies.errors import ToolkitError
from topologies.security.certificate_renewal import alarm_time
from topologies.servers.connect import new_connection
from topologies.servers.replies import Replication, role
from topologies.servers.timeouts import ROLE_WATCHER_TIMEOUTS
from topologies.servers.tls_handshake import ServedCertificate, certificate_on

ANSWER_SECONDS = 0.6
"""For all servers together; Prometheus asks every second."""
CERTIFICATE_SECONDS = 300
"""How old the knowledge of a certificate may be: servers show it when a connection is opened."""


@dataclass(frozen=True)
class Server:
    """A server to ask, and the labels of its series."""

    url: str
    password: str
    ca: str
    labels: Mapping[str, str]


class _Link:
    """A connection to one server, opened in the background whenever there is none."""

    def __init__(self, server: Server, pool: ThreadPoolExecutor) -> None:
        self.server = server
        self._pool = pool
        self._opening: Future[Any] | None = None
        self._connection: Any = None
        self._asked = False
        self._opened = 0.0
        self.certificate: ServedCertificate | None = None

    def open(self) -> Future[Any] | None:
        """Start to connect if necessary; returns what is under way."""
        if self.certificate and time.monotonic() - self._opened > CERTIFICATE_SECONDS:
            self.close()
        if self._connection is None and self._opening is None:
            self._opening = self._pool.submit(_connected, self.server)
        return self._opening

    def ask(self) -> None:
        if self._opening is not None and self._opening.done():
            opening, self._opening = self._opening, None
            self._connection = opening.result()
            self.certificate = certificate_on(getattr(self._connection, "_sock", None))
            self._opened = time.monotonic()
        if self._connection is not None:
            try:
                self._connection.send_command("ROLE")
                self._asked = True
            except (RedisError, OSError):
                self.close()

    def answer(self, deadline: float) -> Any:
        """The reply; None when there is none until the deadline."""
        if not self._asked:
            return None
        self._asked = False
        try:
            if self._connection.can_read(timeout=max(0.0, deadline - time.monotonic())):
                return self._connection.read_response()
        except (RedisError, OSError):
            pass
        self.close()
        return None

    def close(self) -> None:
        if self._connection is not None:
            self._connection.disconnect()
        self._connection = None


def _connected(server: Server) -> Any:
    """An open connection that has logged in, or None."""
    url = urlsplit(server.url)
    address = (str(url.hostname), int(url.port or 0))
    ca = server.ca if url.scheme == "rediss" else ""
    connection = new_connection(address, str(url.username), server.password, ROLE_WATCHER_TIMEOUTS, decode=True, ca=ca)
    try:
        connection.connect()
    except (RedisError, OSError):
        return None
    return connection


class Roles:
    """The servers of all stacks."""

    def __init__(self, servers: Iterable[Server]) -> None:
        self._pool = ThreadPoolExecutor(max_workers=16)
        self._links = [_Link(server, self._pool) for server in servers]

    def ask(self) -> str:
        """The answers of all servers, in the format of Prometheus."""
        deadline = time.monotonic() + ANSWER_SECONDS
        wait([opening for link in self._links if (opening := link.open())], timeout=ANSWER_SECONDS / 2)
        for link in self._links:
            link.ask()
        return "".join(
            line for link in self._links for line in metrics(link.server.labels, link.answer(deadline), link.certificate)
        )

    def close(self) -> None:
        for link in self._links:
            link.close()
        self._pool.shutdown(wait=False)


def metrics(labels: Mapping[str, str], reply: Any, certificate: ServedCertificate | None = None) -> Iterator[str]:
    """What a server's reply to ROLE says, one line per series; `reply` is None for a server that does not answer."""
    own = ",".join(f'{name}="{value}"' for name, value in labels.items())
    yield f"redis_node_up{{{own}}} {int(reply is not None)}\n"
    if certificate:
        yield f"redis_certificate_expires_seconds{{{own}}} {certificate.expires:.0f}\n"
        yield f"redis_certificate_alarm_seconds{{{own}}} {alarm_time(certificate.begins, certificate.expires):.0f}\n"
    if reply is None or labels["kind"] == "sentinel":
        return
    try:
        found: Replication = role(reply)
    except ToolkitError:
        return
    yield f'redis_node_role{{{own},role="{found.role}"}} 1\n'
    yield f"redis_node_offset_bytes{{{own}}} {found.offset}\n"
    if found.role == "replica":
        yield f"redis_node_link_up{{{own}}} {int(found.link_up)}\n"
