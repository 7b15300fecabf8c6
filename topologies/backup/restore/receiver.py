"""The main program of a receiver, which exchanges the files of the nodes on one Docker host.

It has neither the repository nor a network. Its standard input has an `Exchange`, the chunks of the wanted files, END_OF_FILES
and GO_ON, and it answers as a backup job does. If its input ends before GO_ON, it leaves the volumes as they were.
"""

import signal
import sys
import threading
import time
from collections.abc import Callable

from topologies.backup.job.protocol import GO_ON, Chunk, Done, Exchange, Failed, Heartbeat, Message, Request, decode, encode
from topologies.backup.restore.exchange_files import exchange
from topologies.errors import ExitCode, ToolkitError

END_OF_FILES = b"end of files\n"
HEARTBEAT_SECONDS = 10.0
DRAIN_BYTES = 1 << 20


class _Command:
    """The command at the other end of the standard streams."""

    def __init__(self) -> None:
        self._input = sys.stdin.buffer
        self._output = sys.stdout.buffer
        self._output_lock = threading.Lock()

    def request(self) -> Exchange:
        request = decode(self._line(), Request)
        assert isinstance(request, Exchange)  # noqa: S101 - nothing else is sent
        return request

    def fetch(self, write: Callable[[Chunk], None]) -> None:
        while (line := self._line()) != END_OF_FILES:
            write(Chunk.read(line, self._input))

    def await_go_on(self) -> None:
        if self._line() != GO_ON:
            raise KeyboardInterrupt

    def send(self, message: Message) -> None:
        with self._output_lock:
            self._output.write(encode(message))
            self._output.flush()

    def send_heartbeats(self) -> None:
        while True:
            time.sleep(HEARTBEAT_SECONDS)
            self.send(Heartbeat())

    def drain(self) -> None:
        """Read the input to its end. If the container ended with unread input, Docker could drop its last message."""
        while self._input.read(DRAIN_BYTES):
            pass

    def _line(self) -> bytes:
        line = self._input.readline()
        if not line.endswith(b"\n"):
            raise KeyboardInterrupt
        return line


def main() -> None:
    command = _Command()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    threading.Thread(target=command.send_heartbeats, daemon=True).start()
    try:
        command.send(Done(exchange(command.request(), command.fetch, command)))
    except ToolkitError as error:
        command.send(Failed(str(error), int(error.exit_code)))
        command.drain()
    except KeyboardInterrupt:
        command.send(Failed("the restore was interrupted", int(ExitCode.INTERRUPTED)))
