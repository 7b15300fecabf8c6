"""Reads what Search has written into an uncompressed snapshot, for the few things that no command lists. Pure.

A module's values describe their own types, so they can be read without knowing the version that wrote them.
"""

import re
import struct
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise

Value = int | float | bytes

INDEXES, DICTIONARIES = b"\xf7\x81~\xdf\xe2\x9d\xd7\xb1", b"\xf7\x81\xb1\xc7m\xca\x97\xb4"
"""The opcode of a module's state, and the first bytes of the ids of `ft_index0` and `scdtype00`."""
MARKS = re.compile(b"%b|%b" % (re.escape(INDEXES), re.escape(DICTIONARIES)))
REST_OF_ID = 2
END, SIGNED, UNSIGNED, FLOAT, DOUBLE, STRING = range(6)


class _Reader:
    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks, self._buffer, self._place = iter(chunks), b"", 0

    def next_mark(self) -> bytes | None:
        while not (found := MARKS.search(self._buffer, self._place)):
            self._place = max(self._place, len(self._buffer) - len(INDEXES))
            if not self._fill():
                return None
        self._place = found.end()
        return found[0]

    def values(self) -> Iterator[Value]:
        """Raises ValueError for anything else, such as a key that happens to contain a mark."""
        self._take(REST_OF_ID)
        while (kind := self._length(self._take(1)[0])) != END:
            if kind in (SIGNED, UNSIGNED):
                yield self._length(self._take(1)[0])
            elif kind in (FLOAT, DOUBLE):
                yield struct.unpack("<f", self._take(4))[0] if kind == FLOAT else struct.unpack("<d", self._take(8))[0]
            elif kind == STRING:
                yield self._string()
            else:
                raise ValueError(kind)

    def _string(self) -> bytes:
        first = self._take(1)[0]
        if first in (0xC0, 0xC1, 0xC2):
            return b"%d" % int.from_bytes(self._take(1 << (first & 3)), "little", signed=True)
        length = self._length(first)
        if length > 1 << 24:
            raise ValueError(length)
        return self._take(length).removesuffix(b"\0")

    def _length(self, first: int) -> int:
        if first < 0x80:
            return first if first < 0x40 else (first & 0x3F) << 8 | self._take(1)[0]
        if first > 0x81:
            raise ValueError(first)
        return int.from_bytes(self._take(4 if first == 0x80 else 8), "big")

    def _take(self, count: int) -> bytes:
        while len(self._buffer) - self._place < count:
            if not self._fill():
                raise ValueError(count)
        self._place += count
        return self._buffer[self._place - count : self._place]

    def _fill(self) -> bool:
        chunk = next(self._chunks, b"")
        self._buffer, self._place = self._buffer[self._place :] + chunk, 0
        return bool(chunk)


def read_sections(chunks: Iterable[bytes]) -> tuple[list[Value], list[Value]]:
    """The values about indexes, which stand before the keys, and those about dictionaries, which follow them."""
    reader = _Reader(chunks)
    indexes: list[Value] = []
    dictionaries: list[Value] = []
    while mark := reader.next_mark():
        try:
            values = list(reader.values())
        except ValueError:
            continue
        if mark == INDEXES:
            indexes = indexes or values
        else:
            dictionaries = values
    return indexes, dictionaries


def dictionary_names(values: Sequence[Value]) -> list[bytes]:
    """A name is followed by the number of its terms, and a term by its score."""
    return [name for name, after in pairwise(values) if isinstance(name, bytes) and isinstance(after, int)]
