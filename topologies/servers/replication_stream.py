"""Reads the commands that a server sends to its replicas, from an offset on, without a snapshot before them."""

import contextlib
import time
from typing import Any

import hiredis

from topologies.errors import Unreachable
from topologies.servers.connect import open_socket
from topologies.servers.resp import packed
from topologies.servers.timeouts import DEFAULT_TIMEOUTS

CHUNK_BYTES = 1 << 16
"""Larger pieces slow the parser down, which moves what it has not read yet."""
ACKNOWLEDGE_SECONDS = 1.0
"""How often a replica says that it is alive; a server gives up on one that is silent for a minute."""

Command = list[bytes]


class StreamGap(Unreachable):
    """The server does not have all commands since an offset any more, or its data has another history now."""


class ReplicationStream:
    """A connection on which a server sends every change. `offset` is where the last command that was read ends."""

    def __init__(self, address: tuple[str, int], password: str, replication_id: str, offset: int) -> None:
        """Go on after `offset`. Raises StreamGap when the server cannot, Unreachable when it does not answer."""
        self.offset = offset
        self._where = f"{address[0]}:{address[1]}"
        self._reader: Any = hiredis.Reader()
        self._acknowledged = time.monotonic()
        try:
            self._socket = open_socket(address, DEFAULT_TIMEOUTS)
        except OSError as error:
            raise self._lost(error) from None
        try:
            self._ask("AUTH", password)
            self._ask("REPLCONF", "capa", "psync2")
            answer = self._ask("PSYNC", replication_id, str(offset + 1)).split()
            if answer[0] != "CONTINUE":
                raise StreamGap(f"{self._where} does not have the changes after offset {offset:,} any more")
        except BaseException:
            self.close()
            raise
        self.replication_id = answer[1] if len(answer) > 1 else replication_id

    def next(self, seconds: float) -> tuple[Command, bytes] | None:
        """The next command, in parts and as it is on the wire; None when none comes within `seconds`."""
        while (command := self._reader.gets()) is False:
            if not self._receive(seconds):
                return None
        wire = packed(*command)
        self.offset += len(wire)
        return command, wire

    def acknowledge(self) -> None:
        """Tell the server, once a second at most, that somebody listens. Call it while nothing is read for long."""
        if time.monotonic() - self._acknowledged < ACKNOWLEDGE_SECONDS:
            return
        self._acknowledged = time.monotonic()
        try:
            self._socket.settimeout(DEFAULT_TIMEOUTS.command_seconds)
            self._socket.sendall(packed("REPLCONF", "ACK", str(self.offset)))
        except OSError as error:
            raise self._lost(error) from None

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._socket.close()

    def _ask(self, *words: str) -> str:
        try:
            self._socket.sendall(packed(*words))
        except OSError as error:
            raise self._lost(error) from None
        while (reply := self._reader.gets()) is False:
            if not self._receive(DEFAULT_TIMEOUTS.command_seconds):
                raise Unreachable(f"{self._where} did not answer {words[0]}")
        if isinstance(reply, Exception):
            raise Unreachable(f"{self._where} refused {words[0]}: {reply}")
        return bytes(reply).decode()

    def _receive(self, seconds: float) -> bool:
        self.acknowledge()
        try:
            self._socket.settimeout(max(seconds, 0.0001))
            data = self._socket.recv(CHUNK_BYTES)
        except TimeoutError:
            return False
        except OSError as error:
            raise self._lost(error) from None
        if not data:
            raise self._lost("it closed the connection")
        self._reader.feed(data)
        return True

    def _lost(self, error: object) -> Unreachable:
        return Unreachable(f"the stream of changes from {self._where} broke: {error}")
