"""Finds the files that hold a server's data, given a file or a folder. Formats are recognized by content."""

import glob
import gzip
import re
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import BinaryIO, Literal, cast

from topologies.data.file_formats import BadManifest, parse_manifest, rdb_fields
from topologies.errors import InvalidInput

Format = Literal["rdb", "aof", "manifest"]

GZIP_MAGIC = b"\x1f\x8b"
HEAD_BYTES = 512
MANIFEST_BYTES = 1 << 20
RDB_HEAD = re.compile(rb"REDIS\d{4}|VALKEY\d{3}")
AOF_HEAD = re.compile(rb"#TS:\d+\r\n|(#.*\r\n)*\*\d+\r\n\$")
MANIFEST_HEAD = re.compile(rb"(#.*\n)*file .+ seq \d+ type [bih]\b")
PREAMBLE_FIELDS = (b"aof-preamble", b"aof-base")
ARCHIVES = {
    "tar": rb".{257}ustar", "zip": rb"PK\x03\x04", "xz": rb"\xfd7zXZ", "zstd": rb"\x28\xb5\x2f\xfd", "bzip2": rb"BZh",
    "lz4": rb"\x04\x22\x4d\x18",
}  # fmt: skip
DATA_NAME = re.compile(r".*\.(rdb|aof|manifest)(\.gz)?")
INCREMENT_NAME = re.compile(r".*\.\d+\.incr\.aof(\.gz)?")
PART_NAME = re.compile(r"(?P<prefix>.*)\.\d+\.(base|incr)\.(rdb|aof)(\.gz)?")
ACCEPTED = "an RDB file, an append-only file, an appendonlydir or a server's data folder"


@dataclass(frozen=True)
class DataFiles:
    """The files with the data of one server, in the order of loading; `origin` is the file or appendonlydir that stands for them.

    `unused_rdb` lies beside append-only files, which a server prefers to it. If it `is_rdb_newer`, they may be outdated.
    """

    origin: Path
    paths: tuple[Path, ...]
    unused_rdb: Path | None = None
    is_rdb_newer: bool = False


def find_data_files(path: Path) -> DataFiles:
    """All files of the data at `path`. Raises InvalidInput when it is no data, a part of some, or that of several servers."""
    with reading(path):
        if path.is_dir():
            return _in_folder(path)
        found = _format_of(path)
        if found is None:
            raise _unknown_format(path)
        if found == "manifest":
            return _listed_in(path)
        _require_whole(path)
        return DataFiles(path, (path,))


def open_data(path: Path) -> BinaryIO:
    """Open a file for reading, decompressed if it is gzip."""
    with path.open("rb") as file:
        is_compressed = file.read(len(GZIP_MAGIC)) == GZIP_MAGIC
    return cast(BinaryIO, gzip.open(path)) if is_compressed else path.open("rb")


def written_by(path: Path) -> tuple[str, str] | None:
    """Engine and version of the server that wrote an RDB file, or the base of append-only files; None when it does not say."""
    with reading(path), open_data(path) as file:
        fields = rdb_fields(file) if RDB_HEAD.match(file.read(HEAD_BYTES)) else {}
    versions = ((name, fields.get(f"{name}-ver".encode(), b"")) for name in ("valkey", "redis"))
    return next(((name, match[0].decode()) for name, text in versions if (match := re.match(rb"\d+\.\d+", text))), None)


@contextmanager
def reading(path: Path) -> Iterator[None]:
    """Raise InvalidInput for a failure to read or decompress `path`."""
    try:
        yield
    except (gzip.BadGzipFile, EOFError, zlib.error) as error:
        raise InvalidInput(f"{path} is a damaged gzip file: {error}") from None
    except OSError as error:
        raise InvalidInput(f"{error.filename or path} cannot be read: {error.strerror}") from None


def _format_of(path: Path) -> Format | None:
    if path.exists() and not path.is_file():
        raise InvalidInput(f"{path} is a pipe or a device, which cannot be read twice; save its content in a file")
    with reading(path), open_data(path) as file:
        head = file.read(HEAD_BYTES)
        if RDB_HEAD.match(head):
            return "aof" if b"1" in map(rdb_fields(file).get, PREAMBLE_FIELDS) else "rdb"
    return "aof" if AOF_HEAD.match(head) else "manifest" if MANIFEST_HEAD.match(head) else None


def _unknown_format(path: Path) -> InvalidInput:
    with open_data(path) as file:
        head = file.read(HEAD_BYTES)
    if archive := next((name for name, magic in ARCHIVES.items() if re.match(magic, head, re.DOTALL)), None):
        return InvalidInput(f"{path} is a {archive} archive; unpack it, and name {ACCEPTED}")
    found = f"is damaged or no Redis data: it begins with {head[:16]!r}" if head else "is empty"
    return InvalidInput(f"{path} {found}; name {ACCEPTED}")


def _listed_in(manifest: Path) -> DataFiles:
    with open_data(manifest) as file:
        text = file.read(MANIFEST_BYTES).decode(errors="replace")
    try:
        lines = parse_manifest(text)
    except BadManifest as error:
        raise InvalidInput(f"{manifest} is damaged: {error!s}") from None
    if unknown := next((line for line in lines if line.kind not in ("b", "i", "h")), None):
        raise InvalidInput(f"{manifest} is damaged: {unknown.name} has the unknown type {unknown.kind}")
    paths = []
    for line in sorted((line for line in lines if line.kind != "h"), key=lambda line: (line.kind, line.sequence)):
        names = (Path(line.name).name, f"{Path(line.name).name}.gz")
        path = next((manifest.parent / name for name in names if (manifest.parent / name).is_file()), None)
        if path is None:
            raise InvalidInput(f"{manifest} lists {line.name}, which is missing; copy the whole folder again")
        paths.append(path)
    if not paths:
        raise InvalidInput(f"{manifest} lists no file; copy the whole folder again")
    return DataFiles(manifest.parent, tuple(paths))


def _require_whole(path: Path) -> None:
    """Raises InvalidInput for one file of a multi-part append-only file whose other files hold data."""
    for manifest in path.parent.glob("*.manifest*"):
        if _format_of(manifest) != "manifest" or path.name.partition(".")[0] != manifest.name.partition(".")[0]:
            continue
        listed = _listed_in(manifest).paths
        if path in listed and any(other.stat().st_size for other in listed if other != path):
            raise InvalidInput(f"{path} is only a part of the data that {manifest.name} lists; name the folder {path.parent}")
        if path in listed:
            return
    if part := PART_NAME.fullmatch(path.name):
        increments = path.parent.glob(f"{glob.escape(part['prefix'])}.*.incr.aof*")
        if increment := next((other for other in increments if other.stat().st_size), None):
            raise _no_manifest(increment)


def _no_manifest(increment: Path) -> InvalidInput:
    return InvalidInput(
        f"{increment} holds only the changes after a base file, and no manifest beside it lists it; copy the whole appendonlydir"
    )


def _in_folder(folder: Path) -> DataFiles:
    formats = _formats_in(folder)
    manifests = [path for path, found in formats.items() if found == "manifest"]
    if manifests:
        return _only(folder, [_listed_in(manifest) for manifest in manifests])
    append_only = [DataFiles(path, (path,)) for path, found in formats.items() if found == "aof"]
    for inner in sorted({path.parent for path in folder.glob("*/*") if re.search(r"\.(manifest|incr\.aof)(\.gz)?$", path.name)}):
        append_only.append(_in_folder(inner))
    snapshots = [DataFiles(path, (path,)) for path, found in formats.items() if found == "rdb"]
    if not append_only or not snapshots:
        return _only(folder, append_only or snapshots)
    chosen, rdb = _only(folder, append_only), _only(folder, snapshots).origin
    return replace(chosen, unused_rdb=rdb, is_rdb_newer=_is_newer(rdb, chosen))


def _formats_in(folder: Path) -> dict[Path, Format]:
    """The data files of a folder. Raises InvalidInput for what should be one, because the others may be outdated."""
    paths = [path for path in sorted(folder.iterdir()) if path.is_file() and not path.name.startswith(("temp-", "."))]
    formats = {path: found for path in paths if (found := _format_of(path))}
    if "manifest" in formats.values():
        return formats
    for path in paths:
        if path not in formats and DATA_NAME.fullmatch(path.name) and path.stat().st_size:
            raise _unknown_format(path)
    if increment := next((path for path in paths if INCREMENT_NAME.fullmatch(path.name)), None):
        raise _no_manifest(increment)
    return formats


def _only(folder: Path, found: list[DataFiles]) -> DataFiles:
    if not found:
        raise InvalidInput(f"{folder} holds no Redis data; name {ACCEPTED}")
    if len(found) > 1:
        names = ", ".join(str(files.origin) for files in found)
        raise InvalidInput(f"{folder} holds several sets of data: {names}; name the one that you mean, or one for each shard")
    return found[0]


def _is_newer(rdb: Path, append_only: DataFiles) -> bool:
    with open_data(rdb) as file:
        created = rdb_fields(file).get(b"ctime", b"")
    saved = int(created) if created.isdigit() else rdb.stat().st_mtime
    return saved >= int(max(path.stat().st_mtime for path in append_only.paths)) + 1
