"""Carries many TCP connections over one pair of byte streams, such as the input and output of a container.

Each connection has its own window, so one that is not read holds up no other, and memory stays bounded. As a program, this file
is the far end, which connects to ports of its own loopback address. It must therefore import only the standard library.
"""

import asyncio
import itertools
import resource
import struct
import sys
from collections.abc import Coroutine
from contextlib import suppress
from enum import IntEnum
from typing import Any

GREETING = b"multiplexer\n"
"""The far end begins with it."""
HEADER = struct.Struct("!BQI")
"""The kind of a frame, the number of its connection, and a value."""
CHUNK_BYTES = 64 * 1024
WINDOW_BYTES = 512 * 1024


class Frame(IntEnum):
    OPEN = 1
    """The value is the port to connect to."""
    DATA = 2
    """So many bytes follow. None means that the sender has closed its half of the connection."""
    CONFIRM = 3
    """So many bytes were delivered, and no longer count against the window."""
    RESET = 4


class _Connection:
    def __init__(self, number: int) -> None:
        self.number = number
        self.received: asyncio.Queue[bytes] = asyncio.Queue()
        self.unconfirmed = 0
        self.confirmation = asyncio.Event()
        self.reset = asyncio.Event()


class Multiplexer:
    """One end. Both ends call `run`, and the near one also `forward`."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter | asyncio.WriteTransport) -> None:
        self._reader = reader
        self._writer = writer
        self._connections: dict[int, _Connection] = {}
        self._numbers = itertools.count()
        self._tasks: set[asyncio.Task[None]] = set()

    async def run(self, may_connect: bool = False) -> None:
        """Handle the frames of the other end until that has ended. Only with `may_connect` can it open connections."""
        with suppress(asyncio.IncompleteReadError):
            while True:
                kind, number, value = HEADER.unpack(await self._reader.readexactly(HEADER.size))
                data = await self._reader.readexactly(value) if kind == Frame.DATA else b""
                if kind == Frame.OPEN and may_connect:
                    self._start(self._connect(self._add(number), value))
                elif connection := self._connections.get(number):
                    self._receive(connection, kind, value, data)

    def forward(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Lead an accepted connection to a port at the other end."""
        connection = self._add(next(self._numbers))
        self._send(Frame.OPEN, connection, port)
        self._start(self._carry(connection, reader, writer))

    def _add(self, number: int) -> _Connection:
        self._connections[number] = _Connection(number)
        return self._connections[number]

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)  # the event loop keeps only a weak reference
        task.add_done_callback(self._tasks.discard)

    def _send(self, kind: Frame, connection: _Connection, value: int = 0, data: bytes = b"") -> None:
        self._writer.write(HEADER.pack(kind, connection.number, value) + data)

    def _receive(self, connection: _Connection, kind: int, value: int, data: bytes) -> None:
        if kind == Frame.DATA:
            connection.received.put_nowait(data)
        elif kind == Frame.CONFIRM:
            connection.unconfirmed -= value
            connection.confirmation.set()
        elif kind == Frame.RESET:
            connection.received.put_nowait(b"")  # after the data that came before, such as a server's last error
            connection.reset.set()

    async def _connect(self, connection: _Connection, port: int) -> None:
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
        except OSError:
            self._send(Frame.RESET, connection)
            del self._connections[connection.number]
        else:
            await self._carry(connection, reader, writer)

    async def _carry(self, connection: _Connection, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Copy in both directions until both have ended, or one side has failed."""
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._deliver(connection, writer))
                sending = tasks.create_task(self._pass_on(connection, reader))
                reset = tasks.create_task(connection.reset.wait())
                sending.add_done_callback(lambda _task: reset.cancel())
                reset.add_done_callback(lambda _task: sending.cancel())
        except* OSError:
            self._send(Frame.RESET, connection)
        finally:
            del self._connections[connection.number]
            writer.close()

    async def _pass_on(self, connection: _Connection, reader: asyncio.StreamReader) -> None:
        while data := await reader.read(CHUNK_BYTES):
            self._send(Frame.DATA, connection, len(data), data)
            connection.unconfirmed += len(data)
            while connection.unconfirmed >= WINDOW_BYTES:
                connection.confirmation.clear()
                await connection.confirmation.wait()
        self._send(Frame.DATA, connection)

    async def _deliver(self, connection: _Connection, writer: asyncio.StreamWriter) -> None:
        delivered = 0
        while data := await connection.received.get():
            writer.write(data)
            await writer.drain()
            delivered += len(data)
            if delivered >= WINDOW_BYTES // 2:
                self._send(Frame.CONFIRM, connection, delivered)
                delivered = 0
        writer.write_eof()


def allow_many_connections() -> None:
    """Raise the limit of open files as far as this process may."""
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(ValueError, OSError):  # macOS refuses its own hard limit
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


async def _serve_standard_streams() -> None:
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    writer, _protocol = await loop.connect_write_pipe(asyncio.Protocol, sys.stdout)
    writer.write(GREETING)
    await Multiplexer(reader, writer).run(may_connect=True)


if __name__ == "__main__":
    allow_many_connections()
    asyncio.run(_serve_standard_streams())
