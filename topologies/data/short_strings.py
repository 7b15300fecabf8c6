"""Fetches short strings and hashes them on this machine, as digest.py defines it.

A script spends most of its time on copying a value into Lua, and its SHA-1 does not use the CPU's instructions for that.
"""

from binascii import hexlify
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from hashlib import sha1
from typing import Any

import hiredis

from topologies.data.digest import Part, frame, letter_of, whole
from topologies.data.pipeline import Pipeline
from topologies.servers.replies import info_fields
from topologies.servers.server_connection import Refused

CHUNK_BYTES = 65_536
"""A longer string is hashed in several chunks, which is left to the script."""
KEYS_PER_STEP = 250
"""The replies of one step take at most about 16 MB of the server's memory."""
_GETRANGE = b"*4\r\n$8\r\nGETRANGE\r\n$%%d\r\n%%b\r\n$1\r\n0\r\n$5\r\n%d\r\n" % CHUNK_BYTES
_PEXPIRETIME = b"*2\r\n$11\r\nPEXPIRETIME\r\n$%d\r\n%b\r\n"


@dataclass
class Step:
    """Some keys of a scan. `strings` have the replies for value and expiry; `hash` moves them to `parts` or `other_keys`."""

    strings: list[tuple[bytes, Any, Any]] = field(default_factory=list)
    parts: dict[str, Part] = field(default_factory=dict)
    other_keys: list[bytes] = field(default_factory=list)

    def hash(self, database: int, boundaries_ms: Sequence[int]) -> None:
        hashes, prefix = defaultdict[str, list[int]](list), frame(b"%d" % database)
        for key, value, expiry_ms in self.strings:
            # GETRANGE does not tell a missing key from an empty one.
            if type(value) is bytes and 0 < len(value) <= CHUNK_BYTES and type(expiry_ms) is int and expiry_ms >= -1:
                hashes[letter_of(expiry_ms, boundaries_ms)].append(_hash(prefix, key, value, expiry_ms))
            else:
                self.other_keys.append(key)
        self.strings, self.parts = [], {letter: Part(len(numbers), sum(numbers)) for letter, numbers in hashes.items()}


def scan_steps(pipeline: Pipeline, database: int, boundaries_ms: Sequence[int]) -> Iterator[Step]:
    """All keys of the selected database. Between two steps the connection is free. Raises Refused, Unreachable."""
    cursor, step = b"0", Step()
    while True:
        cursor, strings, others, may_expire = _scan(pipeline, cursor, database)
        commands = [_GETRANGE % (len(key), key) for key in strings]
        if may_expire:
            commands += [_PEXPIRETIME % (len(key), key) for key in strings]
        with pipeline.sent(commands) as replies:
            step.hash(database, boundaries_ms)  # while the server reads the next values
        yield step
        expiries = replies[len(strings) :] if may_expire else [-1] * len(strings)
        step = Step(list(zip(strings, replies[: len(strings)], expiries, strict=True)), other_keys=others)
        if cursor == b"0":
            step.hash(database, boundaries_ms)
            yield step
            return


def _scan(pipeline: Pipeline, cursor: bytes, database: int) -> tuple[bytes, list[bytes], list[bytes], bool]:
    """The next cursor, the strings and the other keys before it, and whether any key of the database has an expiry."""
    scan = (b"SCAN", cursor, b"COUNT", KEYS_PER_STEP)
    commands: list[Any] = [scan, (*scan, b"TYPE", b"string"), (b"INFO", b"keyspace")]
    with pipeline.sent([hiredis.pack_command(command) for command in commands]) as replies:
        pass
    if refusal := next((reply for reply in replies if isinstance(reply, Refused)), None):
        raise refusal
    (following, keys), (_, typed), keyspace = replies
    strings = set(typed)  # only a hint: the table may have changed between the two scans
    may_expire = "expires=0" not in info_fields(keyspace.decode()).get(f"db{database}", "").split(",")
    return following, [key for key in keys if key in strings], [key for key in keys if key not in strings], may_expire


def _hash(framed_database: bytes, key: bytes, value: bytes, expiry_ms: int) -> int:
    """What `key_hash` gives, with fewer calls."""
    body = hexlify(sha1(b"1:0" + value, usedforsecurity=False).digest())
    expiry = b"2:-1" if expiry_ms < 0 else frame(whole(expiry_ms))
    text = b"%b%d:%b6:string%b%b" % (framed_database, len(key), key, expiry, body)
    return int.from_bytes(sha1(text, usedforsecurity=False).digest(), "big")
