"""Finds or starts the multiplexer for an engine. A command and its children share them through one folder of sockets."""

import atexit
import contextlib
import fcntl
import os
import socket
import sys
import zlib
from collections.abc import Mapping
from pathlib import Path

from topologies.util.ssh.destination import Destination

FOLDER = "REDIS_TOPOLOGIES_SSH_FOLDER"
PYTHON = "REDIS_TOPOLOGIES_SSH_PYTHON"
"""Environment variables for the children of a command: its folder, and the interpreter for bin/ssh."""
PACKAGE = Path(__file__).resolve().parent
BIN = str(PACKAGE / "bin")
LONGEST_TEMPORARY_FOLDER = 40
"""The path of a socket has at most 104 bytes on macOS, and ssh needs 17 of them for a temporary name."""


def _own_folder() -> Path:
    temporary = os.environ.get("TMPDIR", "")
    if not (
        temporary.startswith("/") and len(os.fsencode(temporary)) <= LONGEST_TEMPORARY_FOLDER and os.access(temporary, os.W_OK)
    ):
        temporary = "/tmp"  # noqa: S108 - the name is random, and `_lock` checks whose folder it is
    return Path(temporary, f"rt-ssh-{os.urandom(4).hex()}-{os.getpid()}")


_folder = Path(os.environ.get(FOLDER) or _own_folder())
"""It is created with the first multiplexer. Its name ends with the process id of its owner."""
_owner = _folder.name.rpartition("-")[2]


def with_shared_multiplexers(environment: Mapping[str, str]) -> dict[str, str]:
    """The environment for a child whose own children, such as Pulumi's Docker provider, share this command's multiplexers."""
    path = os.pathsep.join((BIN, without_wrapper(environment)["PATH"]))
    return {**environment, "PATH": path, FOLDER: str(_folder), PYTHON: sys.executable}


def without_wrapper(environment: Mapping[str, str]) -> dict[str, str]:
    """The environment in which `ssh` is the real one."""
    return {**environment, "PATH": os.pathsep.join(folder for folder in os.get_exec_path(environment) if folder != BIN)}


def multiplexer_socket(destination: Destination) -> Path:
    """The socket that leads to an engine. The multiplexer logs in at the first request. Raises OSError."""
    path = _folder / f"{zlib.crc32(repr(destination).encode()):08x}"
    lock = _lock()
    try:
        with socket.socket(socket.AF_UNIX) as probe:
            if probe.connect_ex(str(path)):
                _start_multiplexer(path, destination)
    finally:
        os.close(lock)
    return path


def _lock() -> int:
    _folder.mkdir(mode=0o700, exist_ok=True)
    lock = os.open(_folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    if (status := os.fstat(lock)).st_uid != os.geteuid() or status.st_mode & 0o077:
        os.close(lock)
        raise PermissionError(f"{_folder} is open to other users")
    fcntl.flock(lock, fcntl.LOCK_EX)
    return lock


def _start_multiplexer(path: Path, destination: Destination) -> None:
    import subprocess  # noqa: PLC0415 - slow for the wrapper, which seldom needs it

    path.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen(socket.SOMAXCONN)
        program = (
            f"import sys; sys.path.append({str(PACKAGE.parents[2])!r}); from topologies.util.ssh.multiplexer import main; main()"
        )
        _multiplexers.append(
            subprocess.Popen(
                [sys.executable, "-IS", "-c", program, str(listener.fileno()), _owner, *destination],
                env=without_wrapper(os.environ),
                pass_fds=[listener.fileno()],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,  # Ctrl-C must leave the command its connections, to clean up
            )
        )


_multiplexers: list[object] = []
"""Python warns about a process that still runs when its object is collected."""


@atexit.register
def _end_multiplexers() -> None:
    """A multiplexer ends when its socket is gone."""
    if _owner == str(os.getpid()):
        with contextlib.suppress(OSError):
            for path in _folder.iterdir():
                if not path.suffix:
                    path.unlink(missing_ok=True)
            _folder.rmdir()  # or else the last multiplexer does, when it has logged out
