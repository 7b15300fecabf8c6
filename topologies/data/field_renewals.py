"""Rewrites append-only files, so that hash fields whose expiry was renewed or removed survive a late load.

While a server loads, no key counts as expired. Redis 7.4 and 8.0 do not make that exception for fields: HPERSIST, HINCRBY and
HSETEX FXX take a field for missing once its former expiry has passed, although it was there when they were written. HPEXPIREAT
reaches such a field, so the rewritten commands use it first.
"""

import hashlib
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import BinaryIO

from topologies.data.data_files import open_data
from topologies.data.file_formats import (
    CHUNK_BYTES,
    RDB_HEAD_BYTES,
    RDB_MAGIC,
    Damaged,
    Truncated,
    encode_command,
    parse_number,
    read_exactly,
    read_line,
    read_word,
    skip_words,
)

RENEWALS = (b"\r\nHPEXPIREAT\r\n", b"\r\nHPERSIST\r\n", b"\r\nHSETEX\r\n")
"""A server writes every change of a field's expiry as one of these."""
FAR_FUTURE_MS = b"%d" % 2**45
INCREMENT = b"""
local function expire(at) return redis.call('HPEXPIREAT', KEYS[1], at, 'FIELDS', 1, ARGV[1])[1] == 1 end
local is_revived = redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[1])[1] == -2 and expire('%b')
redis.call('HINCRBY', KEYS[1], ARGV[1], ARGV[2])
if is_revived then expire(1) end
""" % (FAR_FUTURE_MS,)
"""HINCRBY of a field that may have expired. It then stays expired, unless a later command renews it."""
INCREMENT_SHA = hashlib.sha1(INCREMENT, usedforsecurity=False).hexdigest().encode()
PREAMBLE_END = re.compile(rb"\xff.{8}(?=\*\d+\r\n\$|#TS:)", re.DOTALL)
"""The last byte of an RDB and its checksum, before a command or an annotation."""
OVERLAP_BYTES = 32

Opener = Callable[[], BinaryIO]


def has_renewals(chunks: Iterable[bytes]) -> bool:
    """Whether these bytes may change the expiry of a field. Files need no rewriting unless one of them does."""
    before = b""
    for chunk in chunks:
        text = before + chunk.upper()
        if any(name in text for name in RENEWALS):
            return True
        before = text[-OVERLAP_BYTES:]
    return False


def keep_renewals(open_file: Opener) -> Iterator[bytes]:
    """The rewritten file. What is truncated or damaged stays as it is, for the server to refuse."""
    with open_file() as parsed, open_file() as copied:
        start = _commands_start(parsed)
        if start is not None:
            yield from read_exactly(copied, start)
            parsed.seek(start)
            with suppress(Truncated, Damaged):
                for number, (begin, end, words) in enumerate(_affected_commands(parsed)):
                    yield from read_exactly(copied, begin - copied.tell())
                    if number == 0:
                        yield encode_command(b"SCRIPT", b"LOAD", INCREMENT)
                    yield REWRITES[words[0].upper()](words)
                    copied.seek(end)
        yield from iter(partial(copied.read, CHUNK_BYTES), b"")


def keep_renewals_in(paths: Sequence[Path]) -> None:
    """Rewrite append-only files in place, if one of them needs it."""

    def is_renewing(path: Path) -> bool:
        with path.open("rb") as file:
            return has_renewals(iter(partial(file.read, CHUNK_BYTES), b""))

    for path in paths if any(map(is_renewing, paths)) else ():
        draft = path.with_name(f"{path.name}.new")
        with draft.open("wb") as file:
            file.writelines(keep_renewals(partial(open_data, path)))
        draft.replace(path)


def _persist(words: list[bytes]) -> bytes:
    return encode_command(b"HPEXPIREAT", *words[1:2], FAR_FUTURE_MS, *words[2:]) + encode_command(*words)


def _increment(words: list[bytes]) -> bytes:
    return encode_command(b"EVALSHA", INCREMENT_SHA, b"1", *words[1:])


def _set_without_condition(words: list[bytes]) -> bytes:
    """The condition held, or the server would not have written the command."""
    fields = next((index for index in range(2, len(words)) if words[index].upper() == b"FIELDS"), len(words))
    options = [word for word in words[2:fields] if word.upper() not in (b"FXX", b"FNX")]
    return encode_command(*words[:2], *options, *words[fields:])


REWRITES = {b"HPERSIST": _persist, b"HINCRBY": _increment, b"HSETEX": _set_without_condition}


def _affected_commands(file: BinaryIO) -> Iterator[tuple[int, int, list[bytes]]]:
    """Begin, end and words of the commands to rewrite; raises Truncated, Damaged."""
    while line := read_line(file):
        if line.startswith(b"#"):
            continue
        if not line.startswith(b"*"):
            raise Damaged
        begin, arguments = file.tell() - len(line) - 2, parse_number(line[1:]) - 1
        name = read_word(file)
        if name.upper() in REWRITES:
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
            for _ in _affected_commands(file):
                pass
            return start
    return None
