"""What a scratch server loads: the data files of a server from this machine, or files in a Docker volume."""

import re
import tarfile
import time
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from topologies.data.append_only_rewrite import Correction, needed_corrections, read_chunks, rewrite
from topologies.data.data_files import DataFiles, find_data_files, open_data, reading
from topologies.data.file_formats import RDB_MAGIC, Truncated
from topologies.errors import InvalidInput
from topologies.servers.replies import Slots
from topologies.stack.inventory import DEFAULT_DATABASES

USER_ID = 65534
"""The user of scratch servers: `nobody`, who owns nothing else."""
SNAPSHOT = "dump.rdb"
AOF_MANIFEST = "appendonly.aof.manifest"
AOF_FOLDER = "appendonlydir"
BLOCK = 512
TRANSFER_END = re.compile(rb"\xff.{8}[0-9a-f]{40}", re.DOTALL)
"""The end of an RDB, and the mark that `redis-cli --rdb -` leaves behind it."""
TRANSFER_END_BYTES, MARK_BYTES = 49, 40


@dataclass(frozen=True)
class SnapshotPart:
    """One file as the server gets it; `read` returns its bytes from the beginning each time that it is called."""

    path: Path
    size_bytes: int
    read: Callable[[], Iterator[bytes]]


@dataclass(frozen=True)
class SnapshotFile:
    """Files that are copied into the server's container. `name` is short and plain, `source` identifies the content.

    They are loaded as append-only files, even an RDB file: the loader for those ignores whatever follows the RDB.
    `databases` is how many their server had. With `may_be_cut`, their server may have died within its last command.
    """

    name: str
    source: str
    files: DataFiles
    parts: tuple[SnapshotPart, ...]
    databases: int = DEFAULT_DATABASES
    may_be_cut: bool = False


@dataclass(frozen=True)
class FilesOnVolume:
    """Files that the server reads, and may change, in `folder` of a Docker volume; they belong to `USER_ID`.

    It is a `dump.rdb`; or, with `append_only_folder`, append-only files in a folder of that name below `folder`, which are cut
    at the end of the Unix second `cut_at` unless that is 0. `slots` are those that its node of a cluster served then. Keys of
    other slots were on their way in or out, and are dropped: no client could read them there.
    """

    name: str
    source: str
    volume: str
    folder: str
    databases: int = DEFAULT_DATABASES
    append_only_folder: str = ""
    cut_at: int = 0
    slots: Slots = ()


Content = SnapshotFile | FilesOnVolume


def snapshot_file(path: Path, name: str, databases: int = DEFAULT_DATABASES) -> SnapshotFile:
    """The data in a file or folder of this machine (see `find_data_files`); raises InvalidInput when it cannot be read."""
    files = find_data_files(path)
    with reading(path):
        source = ":".join(f"{file.resolve()}/{file.stat().st_size}/{file.stat().st_mtime_ns}" for file in files.paths)
    corrections = needed_corrections(map(_read, files.paths))
    parts = tuple(_measure(file, partial(_read, file, corrections)) for file in files.paths)
    return SnapshotFile(name, f"aof:{source}", files, parts, databases)


def _read(path: Path, corrections: Collection[Correction] = ()) -> Iterator[bytes]:
    with reading(path):
        try:
            yield from rewrite(partial(open_data, path), corrections) if corrections else read_chunks(path)
        except Truncated:
            raise _changed(path) from None


def _measure(path: Path, read: Callable[[], Iterator[bytes]]) -> SnapshotPart:
    size, is_rdb, end = 0, False, b""
    for chunk in read():
        is_rdb = is_rdb or (not size and chunk.startswith(RDB_MAGIC))
        size, end = size + len(chunk), (end + chunk[-TRANSFER_END_BYTES:])[-TRANSFER_END_BYTES:]
    if is_rdb and TRANSFER_END.fullmatch(end):
        return SnapshotPart(path, size - MARK_BYTES, lambda: _without_mark(read()))
    return SnapshotPart(path, size, read)


def _without_mark(chunks: Iterator[bytes]) -> Iterator[bytes]:
    held = b""
    for chunk in chunks:
        held += chunk
        yield held[:-MARK_BYTES]
        held = held[-MARK_BYTES:]


def pack_folder(folder: str, settings_file: str, settings: bytes, content: Content | None) -> Iterator[bytes]:
    """A tar stream with the server's folder: its settings, and the files of a snapshot. Memory does not grow with those."""
    yield _header(folder, tarfile.DIRTYPE, 0o700, 0)
    yield _pack_bytes(f"{folder}/{settings_file}", settings)
    if isinstance(content, SnapshotFile):
        yield _header(f"{folder}/{AOF_FOLDER}", tarfile.DIRTYPE, 0o700, 0)
        manifest = ""
        for number, part in enumerate(content.parts, start=1):
            manifest += f"file {part_name(number)} seq {number} type {'b' if number == 1 else 'i'}\n"
            yield from _pack_part(f"{folder}/{AOF_FOLDER}/{part_name(number)}", part)
        yield _pack_bytes(f"{folder}/{AOF_FOLDER}/{AOF_MANIFEST}", manifest.encode())
    yield b"\0" * (2 * BLOCK)


def part_name(number: int) -> str:
    """The name of a snapshot's file in the server's folder and log; the first has number 1."""
    return f"part-{number}.aof"


def _pack_bytes(name: str, data: bytes) -> bytes:
    return _header(name, tarfile.REGTYPE, 0o600, len(data)) + data + _padding(len(data))


def _pack_part(name: str, part: SnapshotPart) -> Iterator[bytes]:
    yield _header(name, tarfile.REGTYPE, 0o600, part.size_bytes)
    sent = 0
    for chunk in part.read():
        sent += len(chunk)
        if sent > part.size_bytes:
            break
        yield chunk
    if sent != part.size_bytes:
        raise _changed(part.path)
    yield _padding(sent)


def _changed(path: Path) -> InvalidInput:
    return InvalidInput(f"{path} changed while it was read; use a copy, or move a running server with `migrate`")


def _header(name: str, kind: bytes, mode: int, size: int) -> bytes:
    entry = tarfile.TarInfo(name)
    entry.type, entry.mode, entry.size, entry.mtime = kind, mode, size, int(time.time())
    entry.uid = entry.gid = USER_ID
    return entry.tobuf(tarfile.GNU_FORMAT)


def _padding(size: int) -> bytes:
    return b"\0" * (-size % BLOCK)
