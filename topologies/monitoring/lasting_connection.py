"""The agent's connection to one server. It is given up only when it is dead, because a server in trouble may accept no other.

A server that has `maxclients` connections, an expired certificate or a changed password still answers on this one.
"""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from threading import Lock
from time import monotonic, time
from typing import Any
from urllib.parse import urlsplit

from redis.exceptions import RedisError, ResponseError

from topologies.health.observing.obstacles import Obstacle, drops_connections, obstacle_in
from topologies.servers.connect import new_connection
from topologies.servers.replies import info_fields
from topologies.servers.server_connection import is_drop
from topologies.servers.timeouts import ROLE_WATCHER_TIMEOUTS
from topologies.servers.tls_handshake import ServedCertificate, certificate_on

TIMEOUTS = replace(ROLE_WATCHER_TIMEOUTS, command_seconds=10.0)
"""Longer than the 5 s for which a script blocks a server before that answers BUSY."""
TURN_SECONDS = 1.0
RENEW_SECONDS = 300
"""How old the knowledge of a certificate may be: servers show it when a connection is opened."""
AFTER_CRASH = "/after-crash/"
"""In the path of a sentinel's configuration file if its last run had no clean stop (topologies/node/sentinel.sh)."""
RETRY_SECONDS = 5
"""Between attempts to open a second connection to a server that has refused one."""

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Server:
    """A server to ask, the labels of its series, and the addresses of all nodes of its stack."""

    url: str
    password: str = field(repr=False)
    ca: str
    labels: Mapping[str, str] = field(hash=False)
    peers: frozenset[str] = frozenset()


class LastingConnection:
    """Several threads may use it; one command runs at a time."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.certificate: ServedCertificate | None = None
        self.started_at: int | None = None
        """The Unix time at which the server that answered last had started."""
        self.has_crashed = False
        """Whether that server is a sentinel that was started after a crash."""
        self._connection: Any = None
        self._turn = Lock()
        self._renew_at = 0.0
        self._refusal: Obstacle | None = None
        self._is_busy = False

    @property
    def obstacle(self) -> Obstacle | None:
        """Why the server does not serve a new client, if that is known."""
        return Obstacle.SCRIPT if self._is_busy else self._refusal

    def ask(self, *command: str) -> Any:
        """The reply; None when the server gives none or an error."""
        if not self._turn.acquire(timeout=TURN_SECONDS):
            return None
        try:
            return self._exchange(command) if self._connection else None
        finally:
            self._turn.release()

    def renew_if_due(self) -> None:
        """Open a connection if there is none, or the present one is old. That one stays unless the new one works."""
        if self._connection is not None and monotonic() < self._renew_at:
            return
        opened = self._open()
        self._renew_at = monotonic() + (RENEW_SECONDS if opened else RETRY_SECONDS)
        if opened:
            self.certificate = certificate_on(getattr(opened, "_sock", None))
            with self._turn:
                self.close()
                self._connection = opened
            fields = info_fields(str(self.ask("INFO", "server")))
            if "uptime_in_seconds" in fields:
                self.started_at = int(time()) - int(fields["uptime_in_seconds"])
                self.has_crashed = AFTER_CRASH in fields.get("config_file", "")

    def doubt(self) -> None:
        """Another client could not connect: find out why with the next renewal."""
        self._renew_at = 0.0

    def close(self) -> None:
        connection, self._connection, self._is_busy = self._connection, None, False
        if connection is not None:
            connection.disconnect()

    def _exchange(self, command: tuple[str, ...]) -> Any:
        connection = self._connection
        try:
            connection.send_command(*command)
            reply = connection.read_response()
        except ResponseError as error:
            self._is_busy = obstacle_in(str(error)) is Obstacle.SCRIPT
            return None
        except (RedisError, OSError) as error:
            log.debug("%s: %s", self.server.url, error)
            self.close()
            return None
        self._is_busy = False
        return reply

    def _open(self) -> Any:
        """A connection that has logged in, or None."""
        url = urlsplit(self.server.url)
        address = (str(url.hostname), int(url.port or 0))
        ca = self.server.ca if url.scheme == "rediss" else ""
        connection = new_connection(address, str(url.username), self.server.password, TIMEOUTS, decode=True, ca=ca)
        try:
            connection.connect()
        except (RedisError, OSError) as error:
            self._refusal = obstacle_in(str(error))
            if self._refusal is None and is_drop(error) and drops_connections(address):
                self._refusal = Obstacle.MAXCLIENTS
            return None
        self._refusal = None
        return connection
