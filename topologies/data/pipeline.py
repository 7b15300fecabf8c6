"""Many small commands at once, without the time that redis-py takes for each reply."""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

import hiredis

from topologies.errors import Unreachable
from topologies.servers.server_connection import Refused

RECEIVE_BYTES = 1 << 18
FEED_BYTES = 1 << 14
"""After each reply, hiredis moves the rest of its buffer to the front, so it gets little at a time."""


class Pipeline:
    """Uses the socket of a connection of redis-py, which must be open and have no reply pending. `name` is for errors.

    `socket_lock` is that of the `ServerConnection`, if its server may have a `timeout`.
    """

    def __init__(self, connection: Any, name: str, socket_lock: AbstractContextManager[Any] | None = None) -> None:
        self._connection, self._name = connection, name
        self._socket_lock = socket_lock or nullcontext()
        self._room = bytearray(RECEIVE_BYTES)

    @contextmanager
    def sent(self, commands: Sequence[bytes]) -> Iterator[list[Any]]:
        """Send packed commands; the block runs while the server works, and after it the list has the replies.

        The error of a command is a Refused among them. Raises Unreachable.
        """
        replies: list[Any] = []
        try:
            if (stream := self._connection._sock) is None:
                raise ConnectionError("the connection is closed")
            with self._socket_lock:
                stream.sendall(b"".join(commands))
            yield replies
            with self._socket_lock:
                self._receive(stream, replies, len(commands))
        except BaseException as error:
            self._connection.disconnect()  # replies that are left would be taken for those of later commands
            if isinstance(error, OSError):
                raise Unreachable(f"{self._name} does not answer: {error}") from None
            raise

    def _receive(self, stream: Any, replies: list[Any], count: int) -> None:
        reader: Any = hiredis.Reader(replyError=Refused)
        while len(replies) < count:
            if not (size := stream.recv_into(self._room)):
                raise ConnectionError("it closed the connection")
            for start in range(0, size, FEED_BYTES):
                reader.feed(self._room, start, min(FEED_BYTES, size - start))
                while (reply := reader.gets()) is not False:
                    replies.append(reply)
