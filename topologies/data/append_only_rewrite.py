"""Rewrites append-only files, so that a scratch server gets from them the data that their own server had.

A scratch server loads them later, and outside any cluster. Each `Correction` replaces the commands for which that matters.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import BinaryIO

from topologies.data import field_renewals, slot_deletions
from topologies.data.data_files import open_data
from topologies.data.file_formats import (
    CHUNK_BYTES,
    RDB_HEAD_BYTES,
    RDB_MAGIC,
    Damaged,
    Truncated,
    parse_number,
    read_exactly,
    read_line,
    read_word,
    skip_words,
)
from topologies.servers.resp import packed

PREAMBLE_END = re.compile(rb"\xff.{8}(?=\*\d+\r\n\$|#TS:)", re.DOTALL)
"""The last byte of an RDB and its checksum, before a command or an annotation."""
OVERLAP_BYTES = 32

Opener = Callable[[], BinaryIO]


@dataclass(frozen=True, eq=False)
class Correction:
    """Needed by files that contain one of `signs`. `replacements` are by command name, and may call `script` by its hash."""

    signs: Sequence[bytes]
    script: bytes
    replacements: Mapping[bytes, Callable[[list[bytes]], bytes]]


CORRECTIONS = (
    Correction(field_renewals.RENEWALS, field_renewals.INCREMENT, field_renewals.REPLACEMENTS),
    Correction(slot_deletions.DELETIONS, slot_deletions.DELETE_SLOTS, slot_deletions.REPLACEMENTS),
)


def needed_corrections(files: Iterable[Iterable[bytes]]) -> set[Correction]:
    """The corrections for all files of one server, which are given in chunks."""
    needed = set()
    for chunks in files:
        before = b""
        for chunk in chunks:
            text = before + chunk.upper()
            needed |= {each for each in CORRECTIONS if any(b"\r\n%b\r\n" % sign in text for sign in each.signs)}
            before = text[-OVERLAP_BYTES:]
    return needed


def read_chunks(path: Path) -> Iterator[bytes]:
    with open_data(path) as file:
        yield from iter(partial(file.read, CHUNK_BYTES), b"")


def rewrite(open_file: Opener, corrections: Collection[Correction]) -> Iterator[bytes]:
    """The corrected file. What is truncated or damaged stays as it is, for the server to refuse."""
    by_name = {name: correction for correction in corrections for name in correction.replacements}
    loaded: set[Correction] = set()
    with open_file() as parsed, open_file() as copied:
        start = _commands_start(parsed)
        if start is not None:
            yield from read_exactly(copied, start)
            parsed.seek(start)
            with suppress(Truncated, Damaged):
                for begin, end, words in _commands_named(parsed, by_name):
                    name = words[0].upper()
                    yield from read_exactly(copied, begin - copied.tell())
                    if by_name[name] not in loaded:
                        loaded.add(by_name[name])
                        yield packed(b"SCRIPT", b"LOAD", by_name[name].script)
                    yield by_name[name].replacements[name](words)
                    copied.seek(end)
        yield from iter(partial(copied.read, CHUNK_BYTES), b"")


def rewrite_in_place(paths: Sequence[Path]) -> None:
    """Correct append-only files, if one of them needs it."""
    corrections = needed_corrections(map(read_chunks, paths))
    for path in paths if corrections else ():
        draft = path.with_name(f"{path.name}.new")
        with draft.open("wb") as file:
            file.writelines(rewrite(partial(open_data, path), corrections))
        draft.replace(path)


def _commands_named(file: BinaryIO, names: Collection[bytes]) -> Iterator[tuple[int, int, list[bytes]]]:
    """Begin, end and words of the commands with these names; raises Truncated, Damaged."""
    while line := read_line(file):
        if line.startswith(b"#"):
            continue
        if not line.startswith(b"*"):
            raise Damaged
        begin, arguments = file.tell() - len(line) - 2, parse_number(line[1:]) - 1
        name = read_word(file)
        if name.upper() in names:
            words = [name, *(read_word(file) for _ in range(arguments))]
            yield begin, file.tell(), words
        else:
            skip_words(file, arguments)


def _commands_start(file: BinaryIO) -> int | None:
    """Where the commands begin; None in an RDB file that has none.

    A value can look like the end of a preamble, but only from the real one on do commands reach to the end of the file.
    """
    if not file.read(RDB_HEAD_BYTES).startswith(RDB_MAGIC):
        return 0
    candidates, text = set[int](), b""
    while chunk := file.read(CHUNK_BYTES):
        text = text[-OVERLAP_BYTES:] + chunk
        candidates.update(file.tell() - len(text) + match.end() for match in PREAMBLE_END.finditer(text))
    for start in sorted(candidates):
        file.seek(start)
        with suppress(Truncated, Damaged):
            for _ in _commands_named(file, ()):
                pass
            return start
    return None
