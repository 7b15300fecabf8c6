"""One connection to one server, be it a node, a scratch server, the source of a migration or the other site.

It never repeats a command, and all its errors are ToolkitErrors. Subclasses choose the login, and explain failures.
"""

__lazy_modules__ = ["redis", "redis.exceptions"]

import re
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Protocol, Self

import redis
from redis.exceptions import AskError, MovedError

from topologies.errors import ExitCode, ToolkitError, Unreachable
from topologies.remedies import Message, Part, advised, by_hand
from topologies.servers.keepalive import Keepalive
from topologies.servers.replies import Reply

Word = str | bytes | int

CONDITIONS = re.compile(
    "^(MISCONF|NOREPLICAS|BUSY) |when used memory >|against a read only replica|cluster is down|slot not served|MASTER is down"
)
"""The errors that come from a server's condition, and not from the command. redis-py removes the codes of some."""


class Refused(ToolkitError):
    """A server answered a command with an error; the message is the server's own."""

    def __init__(self, *parts: Part) -> None:
        super().__init__(*parts)
        if CONDITIONS.search(str(self)):
            self.exit_code = ExitCode.MISSED

    @property
    def final_message(self) -> Message:
        if self.exit_code == ExitCode.BROKEN:
            return self.message
        return advised(f"a server refuses: {str(self).rstrip('.')}", by_hand("remove that cause, and run this command again"))


class TimedOut(Unreachable):
    """A server did not answer in time. It may have run the command, or may still run it."""


class Dropped(Unreachable):
    """The other side has accepted the connection, and then ended it."""


def is_drop(error: Exception) -> bool:
    """Whether an error of redis-py or of a socket says that the other side has ended the connection."""
    return bool(re.search("closed|reset|EOF|Broken pipe", str(error)))


def worked[R](reply: R | Refused) -> R:
    """Return a reply of `try_all`, or raise it if it is an error."""
    if isinstance(reply, Refused):
        raise reply
    return reply


class Server(Protocol):
    """What answers commands with text, over a connection or in another way."""

    def ask(self, *command: Word) -> Reply: ...

    def try_all(self, commands: Sequence[Sequence[Word]]) -> list[Reply | Refused]: ...


class ServerConnection[R]:
    """It opens when it is first used, and again after a failure.

    `name` is for errors. `candidates` are results of `new_connection`, and the first one that connects is used.

    With `idle_timeout_seconds`, the server's parameter `timeout`, a `Keepalive` writes between the commands. So a subclass that
    uses the socket itself must hold `_socket_lock`.
    """

    def __init__(self, name: str, *candidates: Any, idle_timeout_seconds: int = 0) -> None:
        self._name = name
        self._candidates = candidates
        self._connection = candidates[0]
        self._is_open = False
        self._lock = threading.Lock()
        self._socket_lock = threading.Lock()
        self._idle_timeout_seconds = idle_timeout_seconds
        self._keepalive: Keepalive | None = None

    def open(self) -> None:
        """Connect and log in now, and not with the first command."""
        with self._closed_on_failure():
            self._connect()

    def close(self) -> None:
        self._is_open = False
        if self._keepalive:
            self._keepalive.end()
        self._connection.disconnect()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def ask(self, *command: Word) -> R:
        """Return the reply to one command. Raises Refused with the server's error."""
        return self.ask_all([command])[0]

    def ask_all(self, commands: Sequence[Sequence[Word]]) -> list[R]:
        """Pipeline commands, and return their replies. Raises the first Refused, after all commands have run."""
        return [worked(reply) for reply in self.try_all(commands)]

    def try_all(self, commands: Sequence[Sequence[Word]]) -> list[R | Refused]:
        """Pipeline commands, and return their replies. A command that fails has a Refused as its reply."""
        with self.trying(commands) as replies:
            pass
        return replies

    @contextmanager
    def trying(self, commands: Sequence[Sequence[Word]]) -> Iterator[list[R | Refused]]:
        """Like `try_all`, but the block runs while the server works. The list has the replies after the block."""
        if not self._lock.acquire(blocking=False):
            raise Unreachable(f"{self._name} has not answered an earlier command yet")
        try:
            with self._closed_on_failure():
                self._write(commands)
                replies: list[R | Refused] = []
                yield replies
                replies += [self._read() for _ in commands]
        finally:
            self._lock.release()

    def send(self, *command: Word) -> None:
        """Send a command whose reply `receive` reads later."""
        with self._closed_on_failure():
            self._write([command])

    def receive(self) -> R:
        """Return the reply to the oldest command of `send`. Raises Refused with the server's error."""
        with self._closed_on_failure():
            reply = self._read()
        return worked(reply)

    def skip(self, replies: int) -> None:
        """Discard pending replies. A connection that fails meanwhile has none left."""
        with suppress(Unreachable), self._closed_on_failure():
            for _ in range(replies):
                self._read()

    @contextmanager
    def _closed_on_failure(self) -> Iterator[None]:
        """Close the connection if the block raises, because unread replies would be taken for those of later commands."""
        try:
            yield
        except redis.RedisError as error:
            self.close()
            raise self._explain(error) from None
        except BaseException:
            self.close()
            raise

    def _connect(self) -> None:
        if self._is_open:
            return
        for candidate in self._candidates:
            self._connection = candidate
            try:
                candidate.connect()
                break
            except redis.ConnectionError:
                if candidate is self._candidates[-1]:
                    raise
        self._is_open = True
        if self._idle_timeout_seconds:
            self._keepalive = Keepalive(self._connection._sock, self._socket_lock, self._idle_timeout_seconds)

    def _write(self, commands: Sequence[Sequence[Word]]) -> None:
        self._connect()
        with self._socket_lock:
            self._connection.send_packed_command(self._connection.pack_commands(commands), check_health=False)

    def _read(self) -> R | Refused:
        try:
            with self._socket_lock:
                reply: R = self._connection.read_response()
        except AskError as error:  # redis-py removes the code, MOVED or ASK, from the message
            code = "MOVED" if isinstance(error, MovedError) else "ASK"
            return Refused(f"{code} {error}")
        except redis.ResponseError as error:
            return Refused(str(error))
        return reply

    def _explain(self, error: Exception) -> ToolkitError:
        """Translate a failure of the connection or of its login."""
        kind = TimedOut if isinstance(error, redis.TimeoutError) else Unreachable
        return kind(f"{self._name} does not answer: {error}")


BinaryConnection = ServerConnection[Any]
"""A connection whose replies stay bytes, because keys and values need not be text."""
