"""Encodes commands in RESP, for sockets and append-only files."""

import hiredis


def packed(*words: str | bytes | int) -> bytes:
    """A command as it is on the wire."""
    wire: bytes = hiredis.pack_command(words)  # type: ignore[arg-type]  # its type hints allow a single word
    return wire


def restore_command(key: bytes, dump: bytes, expires_ms: int | bytes, *options: str) -> tuple[str | bytes | int, ...]:
    """`expires_ms` is Unix time, so that a slow copy does not prolong the life of a key. Both 0 and -1 mean never."""
    if expires_ms in (0, -1):
        return ("RESTORE", key, 0, dump, *options)
    return ("RESTORE", key, expires_ms, dump, *options, "ABSTTL")
