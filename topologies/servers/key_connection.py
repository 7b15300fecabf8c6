"""Connections that carry keys: replies stay bytes, because a key need not be text; and they take the shortest way."""

import functools
from typing import Any

from topologies.errors import NotOurs
from topologies.servers.connect import is_redis_at
from topologies.servers.node_connections import IDENTITY_PARAMETER, Link, endpoint, identity_problem, inside_endpoint
from topologies.servers.timeouts import LARGE_KEY_TIMEOUTS, Timeouts
from topologies.stack.inventory import Access, NodeEntry

LOOPBACK = "127.0.0.1"
DIRECT_SECONDS = 0.3
"""Longest try to reach a node without the proxy; elsewhere than on Linux its address leads nowhere."""

RawCommand = tuple[str | bytes | int, ...]


def nearest(node: NodeEntry, ca: str = "") -> tuple[str, int]:
    """The node's own address where this machine reaches it, else the published port.

    A port that Docker publishes on the loopback is served by a proxy: through it, moving 200,000 small keys took 1.28 times as
    long.
    """
    host, port = endpoint(node)
    near = host == LOOPBACK and _is_reached(inside_endpoint(node), ca)
    return inside_endpoint(node) if near else (host, port)


@functools.cache
def _is_reached(address: tuple[str, int], ca: str) -> bool:
    """Tried once: a node that does not answer now is reached through its published port from then on."""
    return is_redis_at(address, DIRECT_SECONDS, ca)


class KeyLink(Link):
    """A link whose replies are bytes, integers and lists of them; see `Link` for the rest."""

    def __init__(self, access: Access, node: NodeEntry, user: str = "admin", timeouts: Timeouts = LARGE_KEY_TIMEOUTS) -> None:
        self._nearest = nearest(node, access.inventory.ca)
        super().__init__(access, node, user, timeouts)
        self._database = 0

    def _new_connections(self, access: Access, decode: bool = False) -> list[Any]:
        return super()._new_connections(access, decode)

    def _endpoint(self) -> tuple[str, int]:
        return self._nearest

    def raw(self, commands: list[RawCommand], database: int = 0) -> list[Any]:
        """The replies to commands sent at once in a database; errors of single commands stand among them as Refused.

        Raises Refused, and sends nothing, when the server does not have that database.
        """
        if not commands:
            return []
        self.select(database)
        return self.try_all(commands)

    def select(self, database: int) -> None:
        """Change to another database; raises Refused when the server does not have it."""
        if database != self._database:
            self.ask("SELECT", database)
            self._database = database

    def close(self) -> None:
        """As `Link.close`; a new connection begins in database 0."""
        super().close()
        self._database = 0

    def ensure_ours(self) -> None:
        """As `Link.ensure_ours`, for replies in bytes."""
        if self._verified:
            return
        reply: Any = self.ask("CONFIG", "GET", IDENTITY_PARAMETER)
        title = reply[1].decode(errors="replace") if len(reply) > 1 else ""
        problem = identity_problem(self._stack, self.node, title)
        if problem:
            raise NotOurs(problem)
        self._verified = True
