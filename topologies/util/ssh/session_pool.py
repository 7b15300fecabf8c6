"""Lends the few sessions that a login carries to any number of requests, and logs in again when the login is lost."""

import threading
import time

from topologies.util.ssh.destination import ANSWER_SECONDS
from topologies.util.ssh.http_messages import Head, body
from topologies.util.ssh.login import Login, Logins, Session, SessionRefused, SshError

MAX_SESSIONS = 10
"""sshd's default. It logs an error for each session beyond its limit."""
POLL_SECONDS = 0.05
REFUSED_SECONDS = 0.5
STARVED_SECONDS = 10.0
"""Sessions that all stay busy for so long may depend on a request that waits for them. That request gets a second login."""
IDLE_SECONDS = 2.0
"""A login that has been silent for longer is tested before use: it still looks open after its machine has lost power."""
FIRST_ANSWER_SECONDS = 60.0
"""A new session runs the user's shell profile and starts `docker`."""
RETRY_SECONDS = 6.0
"""The pause after a failed login. `ufw limit` blocks an address that connects six times in 30 s."""
PING = b"GET /_ping HTTP/1.1\r\nHost: docker\r\n\r\n"


class SessionPool:
    """The sessions to one engine. A background thread opens them, one at a time, while requests are waiting.

    Each costs a shell and a `docker` process on the machine. So a request first waits for a busy session for as long as it takes
    to open one, unless all of them carry streams, which do not give their sessions back.
    """

    def __init__(self, logins: Logins, command: str) -> None:
        self._logins, self._command = logins, command
        self._changed = threading.Condition()
        self._idle: list[Session] = []
        self._sessions: dict[Login, set[Session]] = {}
        self._streams: set[Session] = set()
        self._current: Login | None = None
        self._is_opening = False
        self._lent_at = self._next_opening = self._opening_seconds = 0.0
        self._failure: SshError | None = None

    def take(self, is_stream: bool) -> Session:
        """A session that works, to be given back or discarded. Raises SshError."""
        while True:
            session = self._wait_for_idle(is_stream)
            if session.has_output():  # it has ended
                self.discard(session)
            elif time.monotonic() - session.login.heard < IDLE_SECONDS:
                return session
            else:
                try:
                    _ping(session, ANSWER_SECONDS)
                    return session
                except TimeoutError:
                    self._retire(session.login)
                    self.discard(session)
                except SshError:
                    self.discard(session)

    def give_back(self, session: Session) -> None:
        with self._changed:
            session.login.heard = time.monotonic()
            self._streams.discard(session)
            if session.login is not self._current:
                self.discard(session)
                return
            self._idle.append(session)
            self._changed.notify()

    def discard(self, session: Session) -> None:
        session.close()
        with self._changed:
            self._sessions.get(session.login, set()).discard(session)
            self._streams.discard(session)
            self._close_if_unused(session.login)
            if not self._failure:  # a server that has refused a session has room again
                self._next_opening = min(self._next_opening, time.monotonic() + POLL_SECONDS)
            self._changed.notify()

    def close(self) -> None:
        self._logins.cancel()
        with self._changed:
            for login in self._sessions:
                login.close()

    def _wait_for_idle(self, is_stream: bool) -> Session:
        began = time.monotonic()
        with self._changed:
            while not self._idle:
                now = time.monotonic()
                if now < self._next_opening:
                    if self._failure:
                        raise self._failure
                elif not self._is_opening:
                    self._grow(now - began, now - max(began, self._lent_at))
                self._changed.wait(POLL_SECONDS)
            self._lent_at = time.monotonic()
            if is_stream:
                self._streams.add(self._idle[-1])
            return self._idle.pop()

    def _grow(self, waited: float, starved: float) -> None:
        if self._current and starved > STARVED_SECONDS:
            self._retire(self._current)
        busy = self._sessions[self._current] if self._current else set()
        if len(busy) < MAX_SESSIONS and (busy <= self._streams or waited >= self._opening_seconds):
            self._is_opening = True
            threading.Thread(target=self._open, daemon=True).start()

    def _open(self) -> None:
        failure, pause = None, 0.0
        try:
            self._add_session()
        except SessionRefused:
            pause = REFUSED_SECONDS
        except SshError as error:
            failure, pause = error, REFUSED_SECONDS if self._current else RETRY_SECONDS
        finally:
            with self._changed:
                self._is_opening, self._failure, self._next_opening = False, failure, time.monotonic() + pause
                self._changed.notify_all()

    def _add_session(self) -> None:
        """Raises SshError if waiting will not help. After any other failure the caller tries again."""
        is_new = (login := self._current) is None
        if login is None:
            login = self._logins.log_in()
            with self._changed:
                self._sessions[login], self._current, self._lent_at = set(), login, time.monotonic()
        began = time.monotonic()
        try:
            session = Session(login, self._command)
        except (SessionRefused, OSError) as error:
            if isinstance(error, SessionRefused) and not (is_new and login.is_ours):
                raise
            self._retire(login)
            if is_new and (login.is_ours or self._logins.count > 1):  # else a login of our own may still help
                raise SshError(str(error)) from None
            return
        with self._changed:
            self._sessions.setdefault(login, set()).add(session)
        try:
            _ping(session, FIRST_ANSWER_SECONDS)
        except (SshError, TimeoutError) as error:
            self.discard(session)
            if is_new or login.is_alive():
                raise SshError(str(error)) from None
            return
        self._opening_seconds = min(time.monotonic() - began, 1.0)
        self.give_back(session)

    def _retire(self, login: Login) -> None:
        """Start nothing more on a login. It ends with the last request that it carries."""
        with self._changed:
            if login is self._current:
                self._current = None
                while self._idle:
                    self.discard(self._idle.pop())
                self._close_if_unused(login)

    def _close_if_unused(self, login: Login) -> None:
        if login is not self._current and self._sessions.get(login) == set():
            del self._sessions[login]
            login.close()


def _ping(session: Session, seconds: float) -> None:
    """Raises TimeoutError, or SshError if no engine is at the other end."""
    try:
        session.send(PING)
        if not session.has_output(seconds):
            raise TimeoutError(f"no answer within {seconds:g} s")
        head = Head(session.output)
        if not head.raw.startswith(b"HTTP/"):
            raise SshError(f"the shell there prints {head.raw.splitlines()[0].decode(errors='replace')!r} at each login")
        for _ in body(head, session.output):
            pass
    except EOFError, ConnectionError, ValueError:
        raise SshError(session.last_error() or "the connection has ended") from None
    session.login.heard = time.monotonic()
