"""Encodes commands in RESP, for sockets and append-only files."""

import hiredis


def packed(*words: str | bytes | int) -> bytes:
    """A command as it is on the wire."""
    wire: bytes = hiredis.pack_command(words)  # type: ignore[arg-type]  # its type hints allow a single word
    return wire
