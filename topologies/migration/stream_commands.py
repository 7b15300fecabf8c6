"""Describes the commands of a replication stream: which keys they name, and what their result depends on. Pure.

A `name` is the first word of a command, in capitals.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from topologies.data.log_commands import Key
from topologies.servers.replication_stream import Command
from topologies.spec.modules.known import UNREPEATABLE
from topologies.spec.modules.time_series import takes_own_time

NOT_DATA = frozenset({b"PING", b"REPLCONF", b"MULTI", b"EXEC", b"PUBLISH", b"SPUBLISH", b"SCRIPT"})
"""These change no key. The target needs no transactions, because no application reads it during a migration."""
FLUSHES = frozenset({b"FLUSHALL", b"FLUSHDB"})
EXPIRIES = frozenset({b"DEL", b"UNLINK", b"HDEL"})
"""Servers also send these for keys and fields that have expired."""
PER_KEY = frozenset({b"DEL", b"UNLINK", b"MSET", b"MSETNX"})
"""Each of these has the same effect as one DEL or SET for each of its keys."""
FIELD_EXPIRY = b"HPEXPIREAT"

_NOT_REPEATABLE = frozenset({b"MOVE", b"SORT", b"PFADD", b"PFMERGE", b"PFCOUNT", *UNREPEATABLE})
"""These write to another database, read keys that they do not name, or write bytes that depend on the server's settings."""
_RELATIVE_EXPIRY = frozenset({b"EXPIRE", b"PEXPIRE", b"SETEX", b"PSETEX"})
"""Redis before 7.0 replicates a TTL instead of a time, so the key lives longer on a server that gets the command late."""
_MOST_WORDS = 4000
"""Longer commands cannot run in a script (apply.lua)."""


@dataclass(frozen=True)
class KeyPositions:
    """Where a command has its keys; negative numbers count from its end. With `must_ask`, only the server can tell."""

    first: int
    last: int
    step: int
    must_ask: bool

    @property
    def has_keys(self) -> bool:
        return bool(self.first) or self.must_ask

    @property
    def is_single(self) -> bool:
        return self.first == self.last and not self.must_ask

    def keys_in(self, command: Command) -> list[bytes]:
        last = self.last if self.last >= 0 else len(command) + self.last
        return command[self.first : last + 1 : self.step]


def key_positions(reply: Sequence[Any]) -> dict[bytes, KeyPositions]:
    """Parse the reply to COMMAND. The names are in capitals, and those of subcommands look like `XGROUP CREATE`."""
    found = {}
    for entry in reply:
        name, _arity, flags, first, last, step = entry[:6]
        found[name.upper().replace(b"|", b" ")] = KeyPositions(first, last, step, b"movablekeys" in flags)
        for subcommands in entry[9:10]:  # servers before 7.0 do not list them
            found |= key_positions(subcommands)
    return found


def keys_in_other_database(name: bytes, command: Command) -> set[Key]:
    """The key that MOVE or COPY writes in another database."""
    if name == b"MOVE":
        return {(int(command[2]), command[1])}
    if name == b"COPY":
        options = _in_capitals(command[3:])
        if b"DB" in options:
            database = int(options[options.index(b"DB") + 1])
            return {(database, command[2])}
    return set()


def is_change(command: Command) -> bool:
    """Whether a command changes data. One of EXPIRIES may be an expiry instead, which only the target can tell."""
    return command[0].upper() not in {*NOT_DATA, b"SELECT"}


def is_repeatable(name: bytes, command: Command) -> bool:
    """Whether a command has the same result when it runs later, on a target that holds the same keys."""
    if name in _NOT_REPEATABLE or len(command) > _MOST_WORDS:
        return False
    if name.startswith(b"TS."):
        return not takes_own_time(command)
    return not _has_relative_expiry(name, command)


def _has_relative_expiry(name: bytes, command: Command) -> bool:
    if name == b"SET":
        return len(command) > 3 and not {b"EX", b"PX"}.isdisjoint(_in_capitals(command[3:]))
    if name == b"GETEX":
        return not {b"EX", b"PX"}.isdisjoint(_in_capitals(command[2:]))
    if name == b"RESTORE":
        return command[2] != b"0" and b"ABSTTL" not in _in_capitals(command[4:])
    return name in _RELATIVE_EXPIRY


def replaces_value(name: bytes, command: Command) -> bool:
    """Whether the result is the same whatever the key held before."""
    if name == b"SET":
        return len(command) == 3 or (len(command) == 5 and command[3].upper() in (b"PXAT", b"EXAT"))
    if name == b"RESTORE":
        return b"REPLACE" in _in_capitals(command[4:])
    return name in PER_KEY


def needed_fields(name: bytes, command: Command) -> list[bytes]:
    """The fields of a hash whose former value or expiry the result depends on."""
    if name in (b"HINCRBY", b"HINCRBYFLOAT"):
        return command[2:3]
    if name not in (FIELD_EXPIRY, b"HPERSIST", b"HSETEX"):
        return []
    words = _in_capitals(command)
    fields_at = words.index(b"FIELDS", 2)
    listed = command[fields_at + 2 :]  # the word after FIELDS is their number
    if name != b"HSETEX":
        return listed
    options = words[2:fields_at]
    if b"KEEPTTL" in options or b"FXX" in options:
        return listed[::2]  # fields and values alternate
    return []


def _in_capitals(words: Sequence[bytes]) -> list[bytes]:
    return [word.upper() for word in words]
