"""Subscribes to the keyspace notifications of a source that refuses replication, and checks that they arrive."""

import secrets
from contextlib import closing, suppress
from itertools import count
from typing import Any

import hiredis
import redis
from redis.crc import key_slot

from topologies.errors import CheckFailed, Unreachable
from topologies.migration.probes import probe_settings
from topologies.migration.source import Source
from topologies.migration.source_server import TIMEOUTS, Login, SourceConnection, SourceServer, binary_client
from topologies.servers.connect import take_connection
from topologies.servers.foreign_server import is_unknown_command
from topologies.servers.replication_stream import CHUNK_BYTES
from topologies.servers.resp import packed
from topologies.servers.server_connection import Refused

CHANNELS = "__keyspace@*__:*"
PARAMETER = "notify-keyspace-events"
ALL_KINDS = frozenset("g$lshzxet")
"""Event classes that are accepted in place of the alias `A`."""
PROBE = "redis-topologies:probe:"
PROBE_WRITES = {"set": ("1",), "rpush": ("1",), "sadd": ("1",), "hset": ("1", "1"), "zadd": ("1", "1"), "xadd": ("*", "1", "1")}
"""One command for each class of events, with its arguments. Its event has the same name."""


class Events:
    """A subscription to keyspace events. It reads the socket itself: redis-py disconnects on a timeout in mid-message."""

    def __init__(self, client: Any) -> None:
        self._connection = take_connection(client)
        self._reader: Any = hiredis.Reader()
        self._send("PSUBSCRIBE", CHANNELS)
        if self.next(TIMEOUTS.command_seconds) is None:
            raise Unreachable("it does not answer PSUBSCRIBE")

    def ping(self) -> None:
        """Send PING as a barrier: its reply follows all earlier events."""
        self._send("PING")

    def next(self, seconds: float) -> list[bytes] | None:
        """The next message, in parts; None when none comes within `seconds`. Raises OSError, Refused."""
        while (message := self._reader.gets()) is False:
            self._connection._sock.settimeout(max(seconds, 0.0001))
            try:
                data = self._connection._sock.recv(CHUNK_BYTES)
            except TimeoutError:
                return None
            if not data:
                raise ConnectionError("it closed the connection")
            self._reader.feed(data)
        if isinstance(message, Exception):
            raise Refused(str(message))
        parts: list[bytes] = message
        return parts

    def _send(self, *words: str) -> None:
        self._connection._sock.settimeout(TIMEOUTS.command_seconds)
        self._connection._sock.sendall(packed(*words))


def require_notifications(source: Source) -> None:
    """Raises CheckFailed unless every primary has proven that it reports its changes to this login."""
    for server in source.primaries:
        try:
            problem = _find_problem(server, source.login)
        except (redis.RedisError, OSError) as error:
            raise Unreachable(f"{server} does not answer: {error}") from None
        if problem:
            raise CheckFailed(f"{server} has to be read key by key, and {problem}; then run the same command again")


def _find_problem(server: SourceServer, login: Login) -> str:
    """Why changes of a server would go unnoticed, with the remedy; empty when none would."""
    with SourceConnection(server, login) as connection, closing(binary_client(server, login)) as client:
        if not _counts_commands(connection):
            return "hides INFO commandstats, without which nobody notices FLUSHDB: allow this login to read it"
        try:
            events = Events(client)
        except Refused as error:
            if is_unknown_command(error):
                return "does not know PSUBSCRIBE, so its changes cannot be followed: if it is a proxy, name a server behind it"
            return f"does not let this login hear of its changes ({error}): allow it PSUBSCRIBE and all channels (&*)"
        try:
            is_reporting = _is_switched_on(connection)
            if is_reporting is None:
                is_reporting = _probe(connection, events, _probe_key(server))
        except Refused as error:
            return (
                f"lets this login neither read {PARAMETER} nor try whether it works ({error}): allow it CONFIG GET, or writes to "
                f"keys that begin with {PROBE}"
            )
    if is_reporting:
        return ""
    return (
        f"does not report all changes of its keys: run `CONFIG SET {PARAMETER} KA` there, or set that among the parameters of "
        "the service"
    )


def _counts_commands(connection: SourceConnection) -> bool:
    connection.info("server")  # so that there is something to count
    with suppress(Refused):
        return any(name.startswith("cmdstat_") for name in connection.info("commandstats"))
    return False


def _is_switched_on(connection: SourceConnection) -> bool | None:
    """Whether notify-keyspace-events enables all needed events; None if the server hides the setting."""
    flags = (probe_settings(connection, PARAMETER).parameters or {}).get(PARAMETER)
    if flags is None:
        return None
    return "K" in flags and ("A" in flags or {*flags} >= ALL_KINDS)


def _probe_key(server: SourceServer) -> str:
    """A key that does not exist, in a slot of this server."""
    prefix = f"{PROBE}{secrets.token_hex(8)}:"
    names = (f"{prefix}{number}" for number in count())
    slots = server.slots
    return next(name for name in names if not slots or any(first <= key_slot(name.encode()) <= last for first, last in slots))


def _probe(connection: SourceConnection, events: Events, key: str) -> bool:
    """Whether an event of every class arrives. The key is written and deleted in one transaction, so nobody ever sees it."""
    connection.ask("MULTI")
    writes = [command for name, arguments in PROBE_WRITES.items() for command in ((name, key, *arguments), ("DEL", key))]
    connection.ask_all([*writes, ("EXEC",)])
    events.ping()
    arrived = set()
    while (message := events.next(TIMEOUTS.command_seconds)) is not None and message[0] != b"pong":
        if message[2].endswith(key.encode()):
            arrived.add(message[3].decode())
    return arrived >= {*PROBE_WRITES, "del"}
