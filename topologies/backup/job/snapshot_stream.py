"""Reads an RDB from a server as a replica does (PSYNC), as a stream of which nothing is kept."""

import socket
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from topologies.backup.job.resource_limits import RateLimit
from topologies.errors import Busy, Unreachable
from topologies.servers.connect import open_socket
from topologies.servers.resp import packed
from topologies.servers.timeouts import SNAPSHOT_TIMEOUTS
from topologies.stack.inventory import NodeEntry

CHUNK_BYTES = 1 << 18
MARK_BYTES = 40
LINE_BYTES = 64 * 1024


class StreamBroken(Unreachable):
    """A server did not send its snapshot, or not to the end, so what came is worthless."""


@dataclass(frozen=True)
class SnapshotStart:
    """The replication id and offset of a snapshot that a server is about to send."""

    replication_id: str
    offset: int


class SnapshotStream:
    """The RDB of one node, as it sends it to a new replica. Use as a context: leaving it closes the connection.

    `announced` is the address that this reader announces. A primary lists its readers as replicas, and Sentinel would register an
    unknown one, which would be down for ever afterwards. `rate_limit` is shared with other streams; None: as fast as it comes.
    `ca` as in `connect.client_options`.
    """

    def __init__(
        self, node: NodeEntry, user: str, password: str, address: tuple[str, int], announced: tuple[str, int] | None = None,
        rate_limit: RateLimit | None = None, ca: str = "",
    ) -> None:  # fmt: skip
        self._node = node
        self._announced = announced
        self._login = (user, password)
        self._address = address
        self._ca = ca
        self._rate_limit = rate_limit
        self._buffer = b""
        self._socket: socket.socket | None = None

    def __enter__(self) -> "SnapshotStream":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connection, which ends the snapshot on the server."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def begin(self) -> SnapshotStart:
        """Log in and ask for a snapshot; raises StreamBroken with the server's reason, Unreachable when it does not answer."""
        try:
            self._socket = self._connect()
            self._ask("AUTH", *self._login)
            if self._announced is not None:
                self._ask("REPLCONF", "ip-address", self._announced[0], "listening-port", str(self._announced[1]))
            # Only the snapshot, without the writes after it, and without a file on the server.
            self._ask("REPLCONF", "rdb-only", "1")
            self._ask("REPLCONF", "capa", "eof", "capa", "psync2")
            answer = self._ask("PSYNC", "?", "-1").split()
        except OSError as error:
            raise Unreachable(f"{self._node.name} does not send a snapshot: {error}") from None
        if len(answer) != 3 or answer[0] != "+FULLRESYNC":
            raise StreamBroken(f"{self._node.name} answered {' '.join(answer)!r} to a request for a snapshot")
        return SnapshotStart(answer[1], int(answer[2]))

    def chunks(self, on_first: Callable[[], None]) -> Iterator[memoryview]:
        """The bytes of the RDB, each chunk good until the next one is asked for; `on_first` is called when the first arrives.

        Raises StreamBroken when they end too early.
        """
        try:
            head = self._line()
            while head == "":  # the server is still at it
                head = self._line()
            on_first()
            if head.startswith("$EOF:"):
                yield from self._until(head.removeprefix("$EOF:").encode())
            elif head.startswith("$"):
                yield from self._exactly(int(head[1:]))
            else:
                raise StreamBroken(f"{self._node.name} refused to send its snapshot: {head}")
        except OSError as error:
            raise StreamBroken(f"{self._node.name} stopped sending its snapshot: {error}") from None

    def _connect(self) -> socket.socket:
        made = open_socket(self._address, SNAPSHOT_TIMEOUTS, self._ca)
        if self._rate_limit is not None:  # a large buffer of the kernel's would be filled in bursts
            made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2 * self._rate_limit.portion_bytes)
        return made

    def _ask(self, *command: str) -> str:
        assert self._socket is not None  # noqa: S101 - opened before
        self._socket.sendall(packed(*command))
        answer = self._line()
        while answer == "":
            answer = self._line()
        if answer.startswith("-"):
            if command[0] == "PSYNC" and answer.startswith("-NOPERM"):  # see servers/closed_for_restore.py
                raise Busy(f"{self._node.name} is closed for a restore, so no backup is made; try again when that has ended")
            raise StreamBroken(f"{self._node.name} refused {command[0]}: {answer[1:]}")
        return answer

    def _line(self) -> str:
        assert self._socket is not None  # noqa: S101 - opened before
        while b"\n" not in self._buffer:
            if len(self._buffer) > LINE_BYTES:
                raise StreamBroken(f"{self._node.name} sent no Redis reply")
            if not (data := self._socket.recv(LINE_BYTES)):
                raise self._cut_off()
            self._buffer += data
        line, _, self._buffer = self._buffer.partition(b"\n")
        return line.rstrip(b"\r").decode(errors="replace")

    def _exactly(self, length: int) -> Iterator[memoryview]:
        pieces = self._pieces(0)
        while length:
            data = next(pieces)[:length]
            yield data
            length -= len(data)

    def _until(self, mark: bytes) -> Iterator[memoryview]:
        if len(mark) != MARK_BYTES:
            raise StreamBroken(f"{self._node.name} announced its snapshot in an unknown form")
        for data in self._pieces(MARK_BYTES):
            yield data[:-MARK_BYTES]
            if data[-MARK_BYTES:] == mark:
                return

    def _pieces(self, kept: int) -> Iterator[memoryview]:
        """The bytes as they come, in one buffer that is reused: the last `kept` bytes of a piece are the first of the next."""
        room = memoryview(bytearray(kept + CHUNK_BYTES))
        filled = len(self._buffer)
        room[:filled], self._buffer = self._buffer, b""
        while True:
            if filled:
                yield room[:filled]
            held = min(kept, filled)
            room[:held] = room[filled - held : filled]
            filled = held + self._receive(room[held:])

    def _receive(self, room: memoryview) -> int:
        """Wait for bytes and read them, at most one portion of the rate limit; returns how many."""
        assert self._socket is not None  # noqa: S101 - opened before
        if self._rate_limit is not None:
            room = room[: self._rate_limit.portion_bytes]
        if not (size := self._socket.recv_into(room)):
            raise self._cut_off()
        if self._rate_limit is not None:
            self._rate_limit.took(size)
        return size

    def _cut_off(self) -> StreamBroken:
        return StreamBroken(f"{self._node.name} closed the connection before its snapshot was complete")
