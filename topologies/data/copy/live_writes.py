"""Notes which keys a stack's clients write or delete, by the tracking that servers offer for client-side caching."""

import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import Any

import hiredis

from topologies.data.copy.target_shards import REPLY_BYTES, TargetConnection, find_targets
from topologies.data.log_commands import Key
from topologies.errors import ToolkitError
from topologies.servers.resp import packed
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, NodeEntry

POLL_SECONDS = 0.05
"""Messages that wait for us take a server's memory."""


class _Tracking(TargetConnection):
    """A connection on which a primary names the keys that change."""

    def __init__(self, access: Access, node: NodeEntry) -> None:
        super().__init__(access, node)
        self._reader: Any = hiredis.Reader(replyError=Refused)

    def begin(self, prefixes: Sequence[bytes]) -> None:
        self.ensure_ours()
        options = [word for prefix in prefixes for word in (b"PREFIX", prefix)]
        self.changes(packed("HELLO", 3), packed("CLIENT", "TRACKING", "ON", "BCAST", *options))

    def changes(self, *commands: bytes) -> list[list[bytes] | None]:
        """The names in each message that has arrived; None stands for a flush. Raises TargetMoved and CheckFailed."""
        messages: list[list[bytes] | None] = []
        try:
            if (stream := self._connection._sock) is None:
                raise ConnectionError("the connection is closed")
            stream.sendall(b"".join((*commands, packed("PING"))))
            while (reply := self._reader.gets()) != b"PONG":
                if reply is False:
                    if not (data := stream.recv(REPLY_BYTES)):
                        raise ConnectionError("it closed the connection")
                    self._reader.feed(data)
                elif isinstance(reply, Refused):
                    raise self.refusal(reply)
                elif isinstance(reply, list):
                    messages.append(reply[1])
        except OSError as error:
            self._lost(error)
        return messages


class LiveWrites:
    """The keys that have changed on some primaries since their tracking began. Servers do not say in which database."""

    def __init__(self, connections: Sequence[_Tracking]) -> None:
        self._connections = connections
        self._lock = threading.Lock()
        self._names: set[bytes] = set()
        self._is_flushed = False
        self._failure: ToolkitError | None = None

    def among(self, keys: Iterable[Key]) -> set[Key]:
        """Those of the keys that have changed so far. Raises what kept a message from being read."""
        self.read()
        return {key for key in keys if self._is_flushed or key[1] in self._names}

    def read(self) -> None:
        with self._lock:
            if self._failure:
                raise self._failure
            try:
                for connection in self._connections:
                    for names in connection.changes():
                        self._is_flushed |= names is None
                        self._names.update(names or ())
            except ToolkitError as error:
                self._failure = error
                raise


@contextmanager
def live_writes(access: Access, prefixes: Sequence[bytes]) -> Iterator[LiveWrites]:
    """Track the keys with these prefixes, or all keys without any. No prefix may begin with another one."""
    stop = threading.Event()
    with ExitStack() as held:
        connections = []
        for name in find_targets(access).primaries:
            connection = held.enter_context(closing(_Tracking(access, access.inventory.node(name))))
            connection.begin(prefixes)
            connections.append(connection)
        writes = LiveWrites(connections)

        def keep_reading() -> None:
            with suppress(ToolkitError):  # `among` raises it
                while not stop.wait(POLL_SECONDS):
                    writes.read()

        reader = threading.Thread(target=keep_reading, name="live-writes", daemon=True)
        reader.start()
        held.callback(reader.join)
        held.callback(stop.set)
        yield writes
