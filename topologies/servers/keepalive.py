"""Keeps a server with the parameter `timeout` from closing a connection that is idle for a while.

A new connection would be no substitute. It would lose its database and its pause of writes, and might lead to a server that has
restarted meanwhile.
"""

import socket
import threading

EMPTY_LINE = b"\n"
"""A server counts it as activity, and does not answer it. So it fits between any two commands, also in a transaction."""
LINES_PER_TIMEOUT = 3


class Keepalive:
    """A thread that writes to the socket whenever it gets `lock`, which every other user of the socket must hold."""

    def __init__(self, stream: socket.socket, lock: threading.Lock, timeout_seconds: int) -> None:
        self._stream = stream
        self._lock = lock
        self._pause_seconds = timeout_seconds / LINES_PER_TIMEOUT
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run, name="keepalive", daemon=True)
        self._thread.start()

    def end(self) -> None:
        self._ended.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._ended.wait(self._pause_seconds):
            if not self._lock.acquire(blocking=False):
                continue
            try:
                self._stream.sendall(EMPTY_LINE)
            except OSError:
                return  # the next command fails too, and explains why
            finally:
                self._lock.release()
