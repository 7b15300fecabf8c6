"""Exchanges the data files of nodes: the part of a restore that runs in a container with the nodes' volumes.

That container is a backup job, or a receiver on each of several Docker hosts. New files are written beside the old ones and
checked while the nodes still run; only then is anything replaced. An RDB file becomes the base of a multi-part append-only file,
or `dump.rdb` where the stack has none: a server with `appendonly yes` ignores an RDB file, and starts empty.
"""

import hashlib
import os
import shutil
import signal
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Protocol

from topologies.backup.job.protocol import Chunk, Exchange, Message, Prepared, Swapped, WantedFile
from topologies.errors import CheckFailed, Unreachable
from topologies.servers.closed_for_restore import FILE as CLOSED_FILE
from topologies.util.byte_sizes import format_bytes

TARGETS = Path("/target")
"""The data volume of each node is mounted below it, under the node's name."""
RESTORED = "restored"
"""With this file, a node starts once without asking others who is primary: they are all stopped (topologies/node/role.sh)."""
NEW_FILES, OLD_FILES = "restore.part", "replaced.part"
AOF_FOLDER = "appendonlydir"
AOF_BASE = "appendonly.aof.1.base.rdb"
AOF_FIRST = "appendonly.aof.1.incr.aof"
AOF_MANIFEST = "appendonly.aof.manifest"
RDB = "dump.rdb"
DISK_RESERVE = 1.1
SYNC_BYTES = 32 << 20
"""Written data is synced in steps of at least this, so that the last sync has little left to do."""

Fetch = Callable[[Callable[[Chunk], None]], None]
"""Passes all chunks of the wanted files to its argument. Chunks of different files may come from different threads."""


class Caller(Protocol):
    """The command that has started this container."""

    def send(self, message: Message) -> None: ...

    def await_go_on(self) -> None:
        """Return when the nodes are stopped. Raises KeyboardInterrupt if the command ends first."""


def exchange(request: Exchange, fetch: Fetch, caller: Caller, targets: Path = TARGETS) -> dict[str, str]:
    """Carry out `request`; returns the stamp of each new file, by node.

    Raises CheckFailed when a file is not the one that was stored, Unreachable when a disk is too small. After an error or an
    interruption, the volumes are as they were.
    """
    filled = [file.node for file in request.wanted]
    _discard([*filled, *request.emptied], targets)
    try:
        stamps = _write_new_files(request, fetch, targets)
        caller.send(Prepared())
        caller.await_go_on()
    except BaseException:
        _discard(filled, targets)
        raise
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # else a node could be left without any files
    _swap(filled, request.emptied, request.backup, targets)
    caller.send(Swapped())
    _discard([*filled, *request.emptied], targets)
    return stamps


def stamp_command(folder: str, aof: bool) -> str:
    """The shell command that prints the stamp of the file which a node loads from its data `folder`."""
    return f"stat -c '%i %s %Y' {folder}/{_data_file(aof)}"


def _data_file(aof: bool) -> str:
    return f"{AOF_FOLDER}/{AOF_BASE}" if aof else RDB


def _stamp(file: Path) -> str:
    """What tells a file from all others on its disk, and from later states of it. It stays when the file is renamed."""
    found = file.stat()
    return f"{found.st_ino} {found.st_size} {found.st_mtime_ns // 10**9}"


def _discard(nodes: Iterable[str], targets: Path) -> None:
    """Remove fetched or replaced files that are not needed any more: they take the room of a whole copy of the data."""
    for name in nodes:
        for folder in (NEW_FILES, OLD_FILES):
            shutil.rmtree(targets / name / folder, ignore_errors=True)


def _write_new_files(request: Exchange, fetch: Fetch, targets: Path) -> dict[str, str]:
    _require_room(request.wanted, targets)
    try:
        with ExitStack() as opened:
            files: dict[str, _NewFile] = {}
            for wanted in request.wanted:
                file = _NewFile(wanted, targets / wanted.node, request.aof)
                files[wanted.node] = opened.enter_context(closing(file))
            fetch(lambda chunk: files[chunk.node].write(chunk.data))
            return {name: file.finish() for name, file in files.items()}
    except OSError as error:
        names = ", ".join(file.node for file in request.wanted)
        raise Unreachable(f"{names}: the files of the backup cannot be written: {error.strerror}; nothing was replaced") from None


def _require_room(wanted: Sequence[WantedFile], targets: Path) -> None:
    """Raises Unreachable when a disk is too small for all the nodes on it."""
    disks: dict[int, list[WantedFile]] = {}
    for one in wanted:
        disks.setdefault((targets / one.node).stat().st_dev, []).append(one)
    for files in disks.values():
        disk = os.statvfs(targets / files[0].node)
        free, needed = disk.f_bavail * disk.f_frsize, sum(one.bytes for one in files) * DISK_RESERVE
        if free < needed:
            raise Unreachable(
                f"{', '.join(one.node for one in files)}: {format_bytes(needed)} of disk space are needed for the new files "
                f"beside the old ones, and {format_bytes(free)} are free; nothing was replaced"
            )


class _NewFile:
    """The snapshot of one node, while it is written beside the old files on its `volume`."""

    def __init__(self, wanted: WantedFile, volume: Path, aof: bool) -> None:
        self._wanted = wanted
        self._volume = volume
        self._aof = aof
        self._path = volume / NEW_FILES / _data_file(aof)
        self._path.parent.mkdir(mode=0o700, parents=True)
        self._file = self._path.open("wb")
        self._checksum = hashlib.sha256()
        self._size = 0
        self._synced_size = 0
        self._syncer = ThreadPoolExecutor(1, thread_name_prefix="sync")
        self._last_sync: Future[None] | None = None

    def write(self, data: bytes) -> None:
        self._file.write(data)
        self._checksum.update(data)
        self._size += len(data)
        if self._size - self._synced_size > SYNC_BYTES and (self._last_sync is None or self._last_sync.done()):
            self._await_sync()
            self._last_sync = self._syncer.submit(os.fdatasync, self._file.fileno())
            self._synced_size = self._size

    def finish(self) -> str:
        """Check the file, and make it one that the node can load; returns its stamp."""
        wanted = self._wanted
        checksum = self._checksum.hexdigest()
        if (self._size, checksum) != (wanted.bytes, wanted.sha256):
            raise CheckFailed(
                f"{wanted.file} of snapshot {wanted.snapshot[:8]} is not what was stored: {self._size} bytes with SHA-256 "
                f"{checksum[:16]}, the manifest says {wanted.bytes} with {wanted.sha256[:16]}; nothing was replaced"
            )
        self._await_sync()
        self._file.flush()
        os.fsync(self._file.fileno())
        folder = self._path.parent
        if self._aof:
            _write(folder / AOF_FIRST, "", self._volume)
            _write(folder / AOF_MANIFEST, f"file {AOF_BASE} seq 1 type b\nfile {AOF_FIRST} seq 1 type i\n", self._volume)
        for path in (self._volume / NEW_FILES, folder, self._path):
            _give_to_owner_of(self._volume, path)
        return _stamp(self._path)

    def close(self) -> None:
        self._syncer.shutdown()
        with suppress(OSError):  # only an unfinished file has bytes left to write, and it is discarded
            self._file.close()

    def _await_sync(self) -> None:
        """Raises the error of the last sync, which the kernel reports only once."""
        if self._last_sync is not None:
            self._last_sync.result()


def _swap(filled: Sequence[str], emptied: Sequence[str], backup: str, targets: Path) -> None:
    """Close stopped nodes for the restore of `backup`, put the fetched files in place of the old ones, and empty the others.

    Files are only renamed, so that this is over in a moment. Raises CheckFailed before any change when the fetched files are
    gone.
    """
    for name in filled:
        if not (targets / name / NEW_FILES).is_dir():
            raise CheckFailed(f"the files that were fetched for {name} are gone; call the restore again")
    for name in (*filled, *emptied):
        _write(targets / name / CLOSED_FILE, f"{backup}\n", targets / name)
    for name in filled:
        _replace_files(targets / name)
        _write(targets / name / RESTORED, f"{backup}\n", targets / name)
    for name in emptied:
        _set_data_aside(targets / name)
        _sync(targets / name)


def _replace_files(folder: Path) -> None:
    _set_data_aside(folder)
    _forget_append_only(folder)
    for path in sorted((folder / NEW_FILES).iterdir()):
        path.rename(folder / path.name)
    (folder / NEW_FILES).rmdir()
    _sync(folder)


def _forget_append_only(folder: Path) -> None:
    """Remove the node's note of how it ran the last time (topologies/node/role.sh), which could hide the new files from it."""
    settings = folder / "server.conf"
    if settings.exists():
        kept = [line for line in settings.read_text().splitlines(keepends=True) if not line.startswith("appendonly ")]
        _write(folder / "server.conf.new", "".join(kept), folder)
        (folder / "server.conf.new").rename(settings)


def _set_data_aside(folder: Path) -> None:
    """Take the data from a node; what it knows about its role and the other nodes stays."""
    shutil.rmtree(folder / OLD_FILES, ignore_errors=True)
    (folder / OLD_FILES).mkdir()
    for path in (folder / AOF_FOLDER, folder / RDB, folder / RESTORED, *folder.glob("temp-*.rdb")):
        if path.exists():
            path.rename(folder / OLD_FILES / path.name)


def _write(path: Path, text: str, volume: Path) -> None:
    with path.open("w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    _give_to_owner_of(volume, path)


def _give_to_owner_of(volume: Path, path: Path) -> None:
    """The volume belongs to the server's user."""
    found = volume.stat()
    os.chown(path, found.st_uid, found.st_gid)
    path.chmod(0o700 if path.is_dir() else 0o600)


def _sync(folder: Path) -> None:
    handle = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
