"""One login to a machine, which is a ControlMaster of the user's own `ssh`, and the sessions that it carries.

Sessions are requested at the master's socket, as in OpenSSH's PROTOCOL.mux. An `ssh` for each would cost a process, and would
silently log in again whenever the server refuses a session.
"""

import contextlib
import os
import select
import signal
import socket
import struct
import subprocess
import time
from functools import cached_property
from pathlib import Path

from topologies.util.ssh.destination import ANSWER_SECONDS, Destination, read_config, ssh_options

ERROR_LINES = 4
PERSIST_SECONDS = 5
"""Our master ends so long after the last connection to its socket, in case the multiplexer is killed while it logs in."""
LOG_OUT = 'read -r _; ssh -F /dev/null -S "$1" -O exit master; rm -f "$0"'
"""Ends the master at the end of its input, so also when the multiplexer is killed. A remote command could keep it forever."""
QUIET = ("-o", "ClearAllForwardings=yes", "-o", "PermitLocalCommand=no")
"""The tunnels and local commands of ~/.ssh/config are meant for the user's shells."""

VERSION = 4
HELLO, NEW_SESSION, SESSION_OPENED = 0x00000001, 0x10000002, 0x80000006
NO_ESCAPE_CHARACTER = 0xFFFFFFFF


class SshError(Exception):
    """The engine cannot be reached. The message is the reason, in the words of `ssh` where it gave any."""


class SessionRefused(SshError):
    """The login carries as many sessions as the server's MaxSessions allows."""


class Session:
    """A connection to the engine: `send` to it, and read its `output`."""

    def __init__(self, login: "Login", command: str) -> None:
        """Raises SessionRefused, or OSError if the login is dead."""
        self.login = login
        with contextlib.ExitStack() as ours, contextlib.ExitStack() as theirs:
            self._control = ours.enter_context(login.connect())
            pairs = [socket.socketpair() for _ in range(3)]
            self._input, self._output, self._errors = (ours.enter_context(pair[0]) for pair in pairs)
            ends = [theirs.enter_context(pair[1]) for pair in pairs]
            # Request 0 without a terminal, X11, an agent or a subsystem.
            _send(self._control, NEW_SESSION, 0, "", 0, 0, 0, 0, NO_ESCAPE_CHARACTER, "", command)
            for end in ends:
                socket.send_fds(self._control, [b"\0"], [end.fileno()])
            if _receive(self._control) != SESSION_OPENED:
                raise SessionRefused("the SSH server refuses a session")
            self.output = ours.enter_context(self._output.makefile("rb"))
            self._open = ours.pop_all()

    def send(self, data: bytes) -> None:
        self._input.sendall(data)

    def end_input(self) -> None:
        self._input.shutdown(socket.SHUT_WR)

    def has_output(self, seconds: float = 0) -> bool:
        """Whether the engine sends something, or the session ends, within `seconds`."""
        poll = select.poll()
        poll.register(self._output, select.POLLIN)
        return bool(poll.poll(seconds * 1000))

    def last_error(self) -> str:
        """What the command on the machine said before it ended."""
        said = b""
        with contextlib.suppress(OSError):
            self._errors.settimeout(1)
            while data := self._errors.recv(4096):
                said += data
        return _last_lines(said)

    def interrupt(self) -> None:
        """End the session, and wake the threads that use it."""
        for end in (self._input, self._output, self._control):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.interrupt()
        self._open.close()


class Login:
    """A running master. `heard` is when its machine last answered."""

    def __init__(self, path: str, is_ours: bool) -> None:
        """Raises OSError if no master listens at `path`."""
        self._path, self.is_ours = path, is_ours
        self._hold = self.connect()
        self.heard = time.monotonic()
        self._log_out = None
        if is_ours:
            self._log_out = subprocess.Popen(["sh", "-c", LOG_OUT, path, _literal(path)], stdin=subprocess.PIPE)

    def connect(self) -> socket.socket:
        control = socket.socket(socket.AF_UNIX)
        try:
            control.settimeout(ANSWER_SECONDS)
            control.connect(self._path)
            _send(control, HELLO, VERSION)
            _receive(control)
        except OSError:
            control.close()
            raise
        return control

    def is_alive(self) -> bool:
        try:
            self.connect().close()
        except OSError:
            return False
        return True

    def close(self) -> None:
        """Log out, unless the master is the user's."""
        self._hold.close()
        if self._log_out:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._log_out.communicate(timeout=ANSWER_SECONDS)


class Logins:
    """Logs in to a destination. The names of the masters' sockets begin with `prefix`."""

    def __init__(self, destination: Destination, prefix: Path) -> None:
        self._destination, self._prefix = destination, prefix
        self.count = 0
        self._users_path = ""
        self._ssh: subprocess.Popen[bytes] | None = None

    @cached_property
    def _config(self) -> dict[str, str]:
        return read_config(self._destination)

    def log_in(self) -> Login:
        """Raises SshError. A later login replaces one that is dead or full, so the user's master is then the last resort."""
        try:
            login = self._another() if self.count else self._users_master() or self._own_master()
        except OSError as error:
            raise SshError(f"ssh shares no connection: {error}") from None
        self.count += 1
        return login

    def cancel(self) -> None:
        """End a login that is under way, and the `ssh` of its jump host."""
        if (ssh := self._ssh) and ssh.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(ssh.pid, signal.SIGTERM)

    def _another(self) -> Login:
        try:
            return self._own_master()
        except SshError:  # perhaps for lack of a second factor
            with contextlib.suppress(OSError):
                return Login(self._users_path, is_ours=False)
            raise

    def _users_master(self) -> Login | None:
        """The master that runs at the user's ControlPath. It is started if the user's ControlPersist asks for one."""
        config = self._config
        if (path := config.get("controlpath", "none")) == "none":
            return None
        self._users_path = path
        with contextlib.suppress(OSError):
            return Login(path, is_ours=False)
        if config.get("controlmaster") != "auto" or config.get("controlpersist", "no") == "no":
            return None
        self._start()
        return Login(path, is_ours=False)

    def _own_master(self) -> Login:
        path = f"{self._prefix}.{os.getpid()}.{self.count}"
        self._start("-o", "ControlMaster=yes", "-o", f"ControlPersist={PERSIST_SECONDS}", "-S", _literal(path))
        return Login(path, is_ours=True)

    def _start(self, *options: str) -> None:
        """Return when the master has logged in, and has gone to the background."""
        reason = self._run_ssh(*options, "-N", "-f", *self._destination.arguments)
        if reason is None:
            return
        if "closed by" in reason and self._config.keys() & {"proxyjump", "proxycommand"}:
            # A master that persists discards what the `ssh` of its jump host says.
            reason = self._run_ssh("-S", "none", *self._destination.arguments, "true") or reason
        raise SshError(reason)

    def _run_ssh(self, *arguments: str) -> str | None:
        """Run `ssh`, and return why it has failed."""
        command = ["ssh", *ssh_options(self._config), *QUIET, *arguments]
        file, silent = self._prefix.with_suffix(".errors"), subprocess.DEVNULL
        with file.open("w+b") as errors:  # not a pipe, which the `ssh` of a jump host would keep open
            file.unlink()
            self._ssh = subprocess.Popen(command, stdin=silent, stdout=silent, stderr=errors, start_new_session=True)
            if code := self._ssh.wait():
                errors.seek(0)
                return _last_lines(errors.read()) or f"ssh exited with code {code}"
        return None


def _literal(path: str) -> str:
    """A ControlPath in which ssh replaces nothing."""
    return path.replace("%", "%%")


def _last_lines(said: bytes) -> str:
    """The reason of a jump host comes before the lines with which `ssh` gives up."""
    lines = [line.strip().rstrip(".") for line in said.decode(errors="replace").splitlines() if line.strip()]
    return "; ".join(lines[-ERROR_LINES:])


def _send(control: socket.socket, *fields: int | str) -> None:
    control.sendall(
        _string(b"".join(struct.pack(">I", one) if isinstance(one, int) else _string(one.encode()) for one in fields))
    )


def _string(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


def _receive(control: socket.socket) -> int:
    """Read a message of the master, and return its type."""
    length = int.from_bytes(_exactly(control, 4))
    return int.from_bytes(_exactly(control, length)[:4])


def _exactly(control: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        if not (more := control.recv(count - len(data))):
            raise ConnectionResetError("the connection has ended")
        data += more
    return data
