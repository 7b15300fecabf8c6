"""The process behind an engine's local socket. It passes each request through a session of one SSH login."""

import contextlib
import json
import os
import socket
import sys
import threading
import time
from collections.abc import Iterable
from io import BufferedReader
from pathlib import Path

from topologies.util.ssh.destination import Destination
from topologies.util.ssh.http_messages import FAILURE_HEADER, Head, body, rest
from topologies.util.ssh.login import Logins, Session, SshError
from topologies.util.ssh.session_pool import SessionPool

POLL_SECONDS = 0.1
LEFT_SECONDS = 0.5
"""A client may leave just before the end of its response. Its session is worth that wait."""
LINGER_SECONDS = 2.0
"""How long the multiplexer waits for further requests after its command was killed: Pulumi may be going on."""
BROKEN = (OSError, EOFError, ValueError)


class Exchange:
    """One request and its response. A thread passes the response on, while the caller watches the client."""

    def __init__(self, pool: SessionPool, client: socket.socket, request: Head) -> None:
        self._pool, self._client, self._request = pool, client, request
        self._lock = threading.Lock()
        self._session: Session | None = None
        self._is_abandoned = False
        self._has_session = threading.Event()
        self.is_done = False
        self._responder = threading.Thread(target=self._respond, daemon=True)

    def run(self, reader: BufferedReader) -> None:
        """Return when the client sends its next request, or has left."""
        self._responder.start()
        try:
            if self._request.length or self._request.is_chunked:
                self._upload(body(self._request, reader))
            if self._request.upgrades:
                self._upload(rest(reader), is_last=True)
                while self._responder.is_alive():
                    self._client.send(b"")  # fails if the client has left, and not only ended its input
                    self._responder.join(POLL_SECONDS)
            self._responder.join(None if reader.peek(1) else LEFT_SECONDS)
        finally:
            with self._lock:
                self._is_abandoned = True
                if self._session:
                    self._session.interrupt()

    def _upload(self, pieces: Iterable[bytes], is_last: bool = False) -> None:
        """If the engine stops reading, the rest is dropped, so that the client gets to read the reason."""
        self._has_session.wait()
        session = self._session
        for piece in pieces:
            with contextlib.suppress(OSError):
                if session:
                    session.send(piece)
        with contextlib.suppress(OSError):
            if session and is_last:
                session.end_input()

    def _respond(self) -> None:
        is_reusable = False
        try:
            is_reusable = self._pass_response(*self._ask())
        except SshError as error:
            with contextlib.suppress(OSError):
                self._client.sendall(_failure(str(error)))
        except BROKEN:
            pass  # the client has left, or learns from the closed connection that its response is incomplete
        finally:
            self._has_session.set()
            self._release(is_reusable)
            if not is_reusable:
                with contextlib.suppress(OSError):
                    self._client.shutdown(socket.SHUT_WR)
            self.is_done = True

    def _ask(self) -> tuple[Head, Session]:
        """Send the request's head, and wait for that of the response. A request that only reads is repeated once."""
        request = self._request
        reads = request.words[0] in (b"GET", b"HEAD") and not (request.length or request.is_chunked or request.upgrades)
        for _ in range(2 if reads else 1):
            session = self._pool.take(is_stream=request.upgrades)
            with self._lock:
                if self._is_abandoned:
                    self._pool.give_back(session)
                    raise EOFError
                self._session = session
            try:
                session.send(request.raw)
                self._has_session.set()
                return Head(session.output), session
            except BROKEN:
                self._release(is_reusable=False)
        raise SshError("the connection was lost during a request")

    def _pass_response(self, response: Head, session: Session) -> bool:
        """Return whether both connections can carry another request."""
        self._client.sendall(response.raw)
        is_empty = self._request.words[0] == b"HEAD" or response.words[1:2] in ([b"204"], [b"304"])
        has_end = is_empty or response.is_chunked or response.length is not None
        if not is_empty:
            for piece in body(response, session.output) if has_end else rest(session.output):
                self._client.sendall(piece)
        return has_end and not (response.closes or self._request.closes or self._request.upgrades)

    def _release(self, is_reusable: bool) -> None:
        with self._lock:
            session, self._session = self._session, None
            is_reusable = is_reusable and not self._is_abandoned
        if session:
            (self._pool.give_back if is_reusable else self._pool.discard)(session)


def _failure(reason: str) -> bytes:
    text = json.dumps({"message": reason})
    headers = f"{FAILURE_HEADER}: 1\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {len(text)}"
    return f"HTTP/1.1 502 Bad Gateway\r\n{headers}\r\n\r\n{text}".encode()


class Multiplexer:
    """Serves the clients of a socket for as long as `owner` runs and the socket's file exists, and then until they are done."""

    def __init__(self, listener: socket.socket, pool: SessionPool, owner: int) -> None:
        self._listener, self._pool, self._owner = listener, pool, owner
        self._path = Path(listener.getsockname())
        self._exchanges: set[Exchange] = set()
        self._asked_at = time.monotonic()

    def run(self) -> None:
        self._listener.settimeout(POLL_SECONDS)
        try:
            while self._is_needed():
                with contextlib.suppress(TimeoutError):
                    threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()
        finally:
            self._path.unlink(missing_ok=True)
            self._pool.close()
            with contextlib.suppress(OSError):  # another multiplexer still uses it, and removes it
                self._path.parent.rmdir()

    def _is_needed(self) -> bool:
        if not all(exchange.is_done for exchange in self._exchanges.copy()):
            self._asked_at = time.monotonic()
            return True
        return self._path.exists() and (_runs(self._owner) or time.monotonic() - self._asked_at < LINGER_SECONDS)

    def _serve(self, client: socket.socket) -> None:
        with client, client.makefile("rb") as reader, contextlib.suppress(*BROKEN):
            while True:
                exchange = Exchange(self._pool, client, Head(reader))
                self._asked_at = time.monotonic()
                self._exchanges.add(exchange)
                try:
                    exchange.run(reader)
                finally:
                    self._exchanges.remove(exchange)


def _runs(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError:
        return False
    return True


def main() -> None:
    """Arguments: the descriptor of the listening socket, the owner's process id, and the fields of the destination."""
    descriptor, owner, *fields = sys.argv[1:]
    listener, destination = socket.socket(fileno=int(descriptor)), Destination(*fields)
    logins = Logins(destination, Path(listener.getsockname()))
    Multiplexer(listener, SessionPool(logins, destination.command), int(owner)).run()
