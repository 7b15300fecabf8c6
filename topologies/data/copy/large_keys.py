"""Copies a large key in parts, with the commands of its type."""

from collections.abc import Callable
from typing import Any

from topologies.data.copy.large_streams import copy_stream
from topologies.data.copy.target_shards import TargetConnection
from topologies.errors import CheckFailed
from topologies.servers.server_connection import BinaryConnection, Refused

STRING_BYTES = 1 << 20
PART_BYTES = 1 << 20
MOST_ELEMENTS = 1000
MISSING = -2
"""What HPEXPIRETIME returns for a field that does not exist."""

WriteCommand = tuple[str | bytes | int, ...]


def _scores_first(found: list[bytes]) -> list[bytes]:
    """ZSCAN returns members before their scores, and ZADD takes the scores first."""
    return [word for start in range(0, len(found), 2) for word in (found[start + 1], found[start])]


SCANS: dict[str, tuple[str, str, Callable[[bytes, list[bytes]], WriteCommand]]] = {
    "set": ("SCARD", "SSCAN", lambda key, found: ("SADD", key, *found)),
    "hash": ("HLEN", "HSCAN", lambda key, found: ("HSET", key, *found)),
    "zset": ("ZCARD", "ZSCAN", lambda key, found: ("ZADD", key, *_scores_first(found))),
}
"""By type: the commands that count and read elements, and the one that writes what was read."""


def copy_in_parts(session: BinaryConnection, target: TargetConnection, key: bytes, kind: str, expiry_ms: int) -> int:
    """Write a key to its target element by element; returns its bytes. What the target has under that name is removed first."""
    written = 0

    def write(*commands: WriteCommand) -> None:
        nonlocal written
        for answer in target.ask_here(list(commands)):
            if isinstance(answer, Refused):
                raise target.refusal(answer)
        written += sum(len(word) for command in commands for word in command if isinstance(word, bytes))

    write(("DEL", key))
    try:
        _copy_elements(session, write, key, kind)
    except Refused, CheckFailed:
        if session.ask("EXISTS", key):
            raise
        write(("DEL", key))  # it has expired meanwhile
    if expiry_ms >= 0:
        write(("PEXPIREAT", key, expiry_ms))
    return written


def _copy_elements(session: BinaryConnection, write: Callable[..., None], key: bytes, kind: str) -> None:
    if kind == "string":
        _copy_string(session, write, key)
    elif kind == "list":
        _copy_list(session, write, key)
    elif kind == "stream":
        copy_stream(session, write, key, _elements_per_part(session, key, session.ask("XLEN", key)))
    else:
        _copy_scanned(session, write, key, kind)


def _copy_string(session: BinaryConnection, write: Callable[..., None], key: bytes) -> None:
    for start in range(0, session.ask("STRLEN", key), STRING_BYTES):
        write(("APPEND", key, session.ask("GETRANGE", key, start, start + STRING_BYTES - 1)))


def _copy_list(session: BinaryConnection, write: Callable[..., None], key: bytes) -> None:
    length = session.ask("LLEN", key)
    step = _elements_per_part(session, key, length)
    for start in range(0, length, step):
        write(("RPUSH", key, *session.ask("LRANGE", key, start, start + step - 1)))


def _copy_scanned(session: BinaryConnection, write: Callable[..., None], key: bytes, kind: str) -> None:
    count, scan, command = SCANS[kind]
    step = _elements_per_part(session, key, session.ask(count, key))
    cursor = b"0"
    while True:
        cursor, found = session.ask(scan, key, cursor, "COUNT", step)
        if found:
            write(command(key, found))
            if kind == "hash":
                write(*_field_expiries(session, key, found[::2]))
        if cursor == b"0":
            return


def _field_expiries(session: BinaryConnection, key: bytes, names: list[bytes]) -> list[WriteCommand]:
    """Commands that set the expiries of hash fields that were just copied; none where the engine has no such expiries.

    A field that has expired since it was read is removed again: it would stay for ever.
    """
    try:
        times: list[Any] = session.ask("HPEXPIRETIME", key, "FIELDS", len(names), *names)
    except Refused as error:
        if "unknown command" in str(error):
            return []
        raise
    expiries = dict(zip(names, times, strict=True))
    commands: list[WriteCommand] = [("HPEXPIREAT", key, time, "FIELDS", 1, name) for name, time in expiries.items() if time > 0]
    if expired := [name for name, time in expiries.items() if time == MISSING]:
        commands.append(("HDEL", key, *expired))
    return commands


def _elements_per_part(session: BinaryConnection, key: bytes, length: int) -> int:
    """How many elements take about `PART_BYTES`."""
    size = session.ask("MEMORY", "USAGE", key, "SAMPLES", 20) or 1
    return max(1, min(MOST_ELEMENTS, PART_BYTES * length // size))
