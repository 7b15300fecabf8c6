"""Commands in a container, in one shell for all of them: each `docker exec` takes a hundred times as long as most commands."""

import contextlib
import shlex
import subprocess
import threading
from collections import defaultdict
from typing import Any

from testinfra.backend.docker import DockerBackend

from topologies.docker.engine.docker_cli import exec_command
from topologies.docker.engine.docker_client import SSH, address_of

COMMAND_SECONDS = 60
END_SECONDS = 5
"""A container that is paused meanwhile answers nothing at all, and its shell does not end."""
SHELLS_OVER_SSH = 6
"""Each open shell takes one of the ten sessions of an SSH login."""
_SEPARATOR = b"\x1d"
_END = _SEPARATOR + b"\n"
_RUN = r"""{ errors=$(/bin/sh -c %s 2>&1 >&3 3>&- </dev/null); code=$?; } 3>&1; printf '\035%%s\035%%s\035\n' "$code" "$errors"
"""
_open_shells: defaultdict[str, list["ContainerShell"]] = defaultdict(list)
"""By the address of their engine."""


class ContainerShell(DockerBackend):  # type: ignore[misc]
    """Testinfra's way into a container of any Docker engine; `close` it."""

    def __init__(self, container: str, engine: str) -> None:
        super().__init__(container)
        self._command = [*exec_command(container, engine), "/bin/sh"]
        self._engine = address_of(engine)
        self._shell: subprocess.Popen[bytes] | None = None

    def run(self, command: str, *args: str, **_: Any) -> Any:
        """The result of one command; a container without a shell to talk to is a failed command with Docker's error."""
        if self._shell is None:
            others = _open_shells[self._engine]
            if self._engine.startswith(SSH) and len(others) >= SHELLS_OVER_SSH:
                others[-1].close()  # the checks take the nodes in turn, so the newest shell is needed last
            self._shell = subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            others.append(self)
        script = self.get_command(command, *args)
        answer = _answer(self._shell, (_RUN % shlex.quote(script)).encode())
        if answer.endswith(_END):
            output, code, errors, _end = answer.rsplit(_SEPARATOR, 3)
            return self.result(int(code), script.encode(), output, errors)
        self.close()
        return self.result(1, script.encode(), b"", answer or b"the shell in the container has ended")

    @property
    def is_open(self) -> bool:
        """Whether the shell has answered the last command."""
        return self._shell is not None

    def close(self) -> None:
        """End the shell in the container, which ends with its input."""
        shell, self._shell = self._shell, None
        if shell is not None:
            _open_shells[self._engine].remove(self)
            with contextlib.suppress(BrokenPipeError, subprocess.TimeoutExpired):
                shell.communicate(timeout=END_SECONDS)
            shell.kill()
            shell.wait()


def _answer(shell: subprocess.Popen[bytes], line: bytes) -> bytes:
    """What the shell prints, up to the end of the answer, or of the shell."""
    assert shell.stdin and shell.stdout
    watchdog = threading.Timer(COMMAND_SECONDS, shell.kill)
    watchdog.start()
    printed = []
    try:
        with contextlib.suppress(BrokenPipeError):
            shell.stdin.write(line)
            shell.stdin.flush()
        for part in shell.stdout:
            printed.append(part)
            if part.endswith(_END):
                break
    finally:
        watchdog.cancel()
    return b"".join(printed)
