"""The values of keys as a scratch server or a relay has them, and the commands that write them to another server."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from topologies.servers.resp import packed, restore_command

READ_VALUES = (Path(__file__).parent / "read_values.lua").read_bytes()
LARGE_BYTES = 16 << 20
"""Larger keys are read in parts, so that neither memory here nor a single command grows with them."""
STRING = ord("s")
NO_EXPIRY = -1


@dataclass(frozen=True)
class KeyValues:
    """The keys that one call of read_values.lua has read. The value of a missing or large key is None."""

    keys: Sequence[bytes]
    values: Sequence[bytes | None]
    expiries: Sequence[int | bytes]
    forms: bytes
    large: Sequence[tuple[bytes, str, int]]
    """Name, type and expiry."""

    @classmethod
    def of(cls, asked: Sequence[bytes], reply: Sequence[Any]) -> Self:
        values, expiries, forms, large = reply
        large_keys = [(key, kind.decode(), int(expiry)) for key, kind, expiry in large]
        return cls(asked[: len(values)], values, expiries, forms, large_keys)

    def write_commands(self) -> list[bytes]:
        """One command for each value, ready for the wire. SET costs both servers less than DUMP and RESTORE."""
        return [
            _set(key, value, expiry) if form == STRING else packed(*restore_command(key, value, expiry, "REPLACE"))
            for key, value, expiry, form in zip(self.keys, self.values, self.expiries, self.forms, strict=True)
            if value is not None
        ]


def _set(key: bytes, value: bytes, expiry: int | bytes) -> bytes:
    if expiry == NO_EXPIRY:
        return b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n" % (len(key), key, len(value), value)
    return packed(b"SET", key, value, b"PXAT", expiry)
