"""Reads a server's file formats: the head of an RDB file, and the commands and the manifest of append-only files."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from typing import BinaryIO

from topologies.errors import ToolkitError

TIMESTAMP = b"#TS:"
RDB_MAGIC = (b"REDIS", b"VALKEY")
RDB_HEAD_BYTES = 9
AUX, AUX_LIMIT = 0xFA, 64
LINE_BYTES = 256
CHUNK_BYTES = 1 << 20


class Truncated(Exception):
    """The file ends within a command."""


class Damaged(Exception):
    """Something else is in the place of a command."""


class BadManifest(ToolkitError):
    """A manifest of append-only files in an unknown form."""


@dataclass(frozen=True)
class ManifestLine:
    """One line of a manifest: kind b (base), i (increment) or h (history, about to be deleted)."""

    name: str
    sequence: int
    kind: str


def parse_manifest(text: str) -> tuple[ManifestLine, ...]:
    """The lines of `appendonly.aof.manifest`; raises BadManifest."""
    found = []
    for line in text.splitlines():
        if not line.strip() or line.startswith("#"):
            continue
        try:
            words = shlex.split(line)
            fields = dict(zip(words[::2], words[1::2], strict=False))
            found.append(ManifestLine(fields["file"], int(fields["seq"]), fields["type"]))
        except (KeyError, ValueError):
            raise BadManifest(f"{line[:LINE_BYTES]!r} is no line of a manifest of append-only files") from None
    return tuple(found)


# ---- commands ---------------------------------------------------------------------------------------------------------------


def read_line(file: BinaryIO) -> bytes:
    """The next line without its end, nothing at the end of the file."""
    line = file.readline(LINE_BYTES)
    if line and not line.endswith(b"\n"):
        raise Truncated if len(line) < LINE_BYTES else Damaged
    if line and not line.endswith(b"\r\n"):
        raise Damaged
    return line[:-2]


def parse_number(text: bytes) -> int:
    if not text.isdigit():
        raise Damaged
    return int(text)


def read_word(file: BinaryIO) -> bytes:
    """The name of a command, or its next argument."""
    return b"".join(read_exactly(file, _word_bytes(file)))[:-2]


def skip_words(file: BinaryIO, count: int) -> None:
    for _ in range(count):
        for _ in read_exactly(file, _word_bytes(file)):
            pass


def read_exactly(file: BinaryIO, size: int) -> Iterator[bytes]:
    """The next `size` bytes in chunks; raises Truncated."""
    while size:
        data = file.read(min(size, CHUNK_BYTES))
        if not data:
            raise Truncated
        size -= len(data)
        yield data


def _word_bytes(file: BinaryIO) -> int:
    """The size of the next word with its line end."""
    head = read_line(file)
    if not head:
        raise Truncated
    if not head.startswith(b"$"):
        raise Damaged
    return parse_number(head[1:]) + 2


# ---- RDB --------------------------------------------------------------------------------------------------------------------


def created_at(file: BinaryIO) -> int | None:
    """The second in which a base was made: from the head of an RDB, or the annotation at the head of commands; None: unknown."""
    head = file.read(RDB_HEAD_BYTES)
    if head.startswith(TIMESTAMP):
        return int((head + file.readline())[len(TIMESTAMP) :])
    created = rdb_fields(file).get(b"ctime") if head.startswith(RDB_MAGIC) else None
    return None if created is None else int(created)


def rdb_fields(file: BinaryIO) -> dict[bytes, bytes]:
    """The auxiliary fields at the head of an RDB file, up to the first one that is compressed or cut off."""
    file.seek(RDB_HEAD_BYTES)
    fields: dict[bytes, bytes] = {}
    for _ in range(AUX_LIMIT):
        if file.read(1) != bytes([AUX]) or (name := _rdb_string(file)) is None or (value := _rdb_string(file)) is None:
            break
        fields[name] = value
    return fields


def _rdb_string(file: BinaryIO) -> bytes | None:
    """A string with a length of 6 or 14 bits, or an integer of 1, 2 or 4 bytes (rdb.h); None for anything else."""
    if not (first := file.read(1)):
        return None
    kind = first[0]
    if kind >> 6 == 0:
        return file.read(kind & 0x3F)
    if kind >> 6 == 1:
        return file.read((kind & 0x3F) << 8 | int.from_bytes(file.read(1)))
    if kind in (0xC0, 0xC1, 0xC2):
        return b"%d" % int.from_bytes(file.read(1 << (kind & 0x3F)), "little", signed=True)
    return None
