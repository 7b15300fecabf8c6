"""Which keys a command of the replication stream changes, and which shard of the target gets it. Pure.

Most commands are passed on as they are. Where that would give another result than at the source, the keys become *stale*: they
are copied afterwards, as the source has them by then. So no command needs a translation of its own.

Commands reach the target late, by hours when no process runs, and the target expires keys by its own clock. So a command whose
result depends on what a key holds comes after a *guard*, with which the target checks that the key is still there (apply.lua).
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from redis.crc import key_slot

from topologies.data.copy.target_shards import TargetShards
from topologies.errors import CheckFailed
from topologies.servers.replication_stream import Command
from topologies.servers.resp import packed
from topologies.spec.modules.known import UNREPEATABLE
from topologies.spec.modules.time_series import RULE_COMMANDS, takes_own_time

Key = tuple[int, bytes]
"""A database and the name of a key there."""

NOT_DATA = frozenset({b"PING", b"REPLCONF", b"MULTI", b"EXEC", b"PUBLISH", b"SPUBLISH", b"SCRIPT"})
"""Nothing in them has to reach the target. Each shard gets its part of a transaction at once, because nobody reads meanwhile."""
FLUSHES = frozenset({b"FLUSHALL", b"FLUSHDB"})
ON_SLOTS = frozenset({b"TRIMSLOTS", b"CLUSTER"})
"""A relay is in no cluster, so it cannot run them, and keeps keys that the source has dropped."""
PER_KEY = frozenset({b"DEL", b"UNLINK", b"MSET", b"MSETNX"})
"""Commands on several keys that are the same as one command on each."""
COUNTED_KEYS = frozenset({b"ZUNIONSTORE", b"ZINTERSTORE", b"ZDIFFSTORE"})
"""Their first word is the key that they write, the second one says how many keys follow."""
NOT_REPEATABLE = frozenset({b"MOVE", b"SORT", b"PFADD", b"PFMERGE", b"PFCOUNT", *UNREPEATABLE})
"""They write to another database, read keys that they do not name, or write bytes that depend on the server's settings."""
OVERWRITE_LAST = frozenset({b"RENAME", b"RENAMENX", b"COPY"})
FIELD_EXPIRY = b"HPEXPIREAT"
ON_LISTED_FIELDS = frozenset({FIELD_EXPIRY, b"HPERSIST", b"HSETEX"})
ON_ONE_FIELD = frozenset({b"HINCRBY", b"HINCRBYFLOAT"})
EXPIRIES = frozenset({b"DEL", b"UNLINK", b"HDEL"})
"""Servers send them also for keys and fields that have expired."""
RELATIVE_EXPIRY = frozenset({b"EXPIRE", b"PEXPIRE", b"SETEX", b"PSETEX"})
"""Redis before 7.0 tells replicas after what time a key expires, not when: the later they hear of it, the longer it lives."""
MOST_WORDS = 4000
"""Longer commands cannot run in a script (apply.lua)."""
SOLE_EXPIRIES = frozenset({b"PXAT", b"EXAT"})


class StartAgain(CheckFailed):
    """The copy cannot be continued: empty the target and copy everything once more."""


@dataclass(frozen=True)
class KeyPositions:
    """Where a command has its keys; negative numbers count from its end. `must_ask`: only the server can tell."""

    first: int
    last: int
    step: int
    must_ask: bool

    @property
    def is_single(self) -> bool:
        return self.first == self.last and not self.must_ask

    def keys_in(self, command: Command) -> list[bytes]:
        last = self.last if self.last >= 0 else len(command) + self.last
        return command[self.first : last + 1 : self.step]


def key_positions(reply: Sequence[Any]) -> dict[bytes, KeyPositions]:
    """Read COMMAND, as a server answers it in bytes; names in capitals, subcommands as `XGROUP CREATE`."""
    found = {}
    for entry in reply:
        name, _, flags, first, last, step, *more = entry
        found[name.upper().replace(b"|", b" ")] = KeyPositions(first, last, step, b"movablekeys" in flags)
        found |= key_positions(more[3]) if len(more) > 3 else {}
    return found


def by_database(keys: Iterable[Key]) -> dict[int, list[bytes]]:
    names: dict[int, list[bytes]] = defaultdict(list)
    for database, name in keys:
        names[database].append(name)
    return names


def is_change(command: Command) -> bool:
    """Whether somebody has changed data. Of EXPIRIES, only the target can tell."""
    return command[0].upper() not in {*NOT_DATA, b"SELECT"}


def expires_relatively(name: bytes, command: Command) -> bool:
    """Whether the time of expiry depends on when the command runs."""
    if name in RELATIVE_EXPIRY:
        return True
    options = {word.upper() for word in command[3 if name == b"SET" else 2 :]} if name in (b"SET", b"GETEX") else set()
    return bool(options & {b"EX", b"PX"}) or (
        name == b"RESTORE" and command[2] != b"0" and b"ABSTTL" not in {word.upper() for word in command[4:]}
    )


def replaces_value(name: bytes, command: Command) -> bool:
    """Whether the result is the same whatever the key held before."""
    if name == b"SET":
        return len(command) == 3 or (len(command) == 5 and command[3].upper() in SOLE_EXPIRIES)
    if name == b"RESTORE":
        return b"REPLACE" in {word.upper() for word in command[4:]}
    return name in PER_KEY


def needed_fields(name: bytes, command: Command) -> list[bytes]:
    """The fields of a hash that a command changes and does not replace."""
    if name in ON_ONE_FIELD:
        return command[2:3]
    if name not in ON_LISTED_FIELDS:
        return []
    words = [word.upper() for word in command]
    start = words.index(b"FIELDS", 2)
    if name != b"HSETEX":
        return command[start + 2 :]
    return command[start + 2 :: 2] if {b"KEEPTTL", b"FXX"} & {*words[2:start]} else []


def keys_guard(name: bytes, keys: Sequence[bytes]) -> bytes:
    """The guard for the keys of a command; one that it only overwrites may be missing."""
    if name.endswith(b"STORE") or name == b"BITOP":
        return packed(b"KEYS", b"%d" % (len(keys) - 1), *keys[1:], keys[0])
    return packed(b"KEYS", b"%d" % (len(keys) - (name in OVERWRITE_LAST)), *keys)


class Router:
    """Decides what each shard of the target gets.

    `is_copied` turns true when all keys were copied. Until then a change of a key's value means nothing on the target, so the key
    becomes stale. `changed` collects the keys that were written since somebody emptied it.
    """

    def __init__(
        self, shards: TargetShards, positions: Mapping[bytes, KeyPositions], ask_keys: Callable[[Command], list[bytes]]
    ) -> None:
        self._shards, self._positions, self._ask_keys = shards, positions, ask_keys
        self.database = 0
        self.is_copied = False
        self.stale: set[Key] = set()
        self.newly_stale: list[Key] = []
        """Not written down on the target yet."""
        self.changed: set[Key] = set()

    def shard_of(self, key: bytes) -> str:
        return self._shards.node_of(key)

    def route(self, command: Command, wire: bytes) -> Iterable[tuple[str, bytes]]:
        """The shards that get a command, each with what is sent to it. Raises StartAgain, and CheckFailed for unknown ones."""
        name = command[0].upper()
        if name in NOT_DATA:
            return ()
        if name == b"SELECT":
            self.database = int(command[1])
            return ()
        if name in FLUSHES:
            return self._flush(name, command)
        if name == b"SWAPDB":
            return self._swap(int(command[1]), int(command[2]))
        if name in ON_SLOTS:
            raise StartAgain("the source has moved or emptied slots")
        positions = self._positions_in(name, command)
        if positions is None:
            reason = "names no key" if name in self._positions else "it has renamed, or has from a module that the target lacks"
            raise StartAgain(f"the source sent {name.decode(errors='replace')}, which {reason}: it cannot be passed on")
        if positions.is_single and name not in NOT_REPEATABLE:
            return self._route_single(name, command, wire, command[positions.first])
        return self._route_several(name, command, wire, positions)

    def _keys_at(self, positions: KeyPositions, command: Command) -> list[bytes]:
        if command[0].upper() in RULE_COMMANDS:
            return command[1:3]
        if command[0].upper() in COUNTED_KEYS:
            return [command[1], *command[3 : 3 + int(command[2])]]
        return self._ask_keys(command) if positions.must_ask else positions.keys_in(command)

    def mark_stale(self, keys: Iterable[Key]) -> None:
        for key in keys:
            if key not in self.stale:
                self.stale.add(key)
                self.newly_stale.append(key)

    def _positions_in(self, name: bytes, command: Command) -> KeyPositions | None:
        """Where a command has its keys; None when it has none, or nobody knows it."""
        found = self._positions.get(name)
        if found is not None and not found.first and not found.must_ask and len(command) > 1:
            found = self._positions.get(b"%b %b" % (name, command[1].upper()))
        return found if found is not None and (found.first or found.must_ask) else None

    def _route_single(self, name: bytes, command: Command, wire: bytes, name_of_key: bytes) -> Iterable[tuple[str, bytes]]:
        key = (self.database, name_of_key)
        self.changed.add(key)
        if key in self.stale:
            return ()
        replaces = replaces_value(name, command)
        if not (replaces or self.is_copied) or not _is_repeatable(name, command):
            self.mark_stale((key,))
            return ()
        return ((self._shards.node_of(name_of_key), wire if replaces else self._guard(name, command, name_of_key) + wire),)

    def _guard(self, name: bytes, command: Command, key: bytes) -> bytes:
        if FIELD_EXPIRY in self._positions and (fields := needed_fields(name, command)):
            return packed(b"FIELDS", key, *fields)
        return packed(b"KEYS", b"1", key)

    def _route_several(self, name: bytes, command: Command, wire: bytes, positions: KeyPositions) -> Iterable[tuple[str, bytes]]:
        names = self._keys_at(positions, command)
        if not names:
            raise CheckFailed(
                f"the source sent {name.decode()} without the keys that it writes; set lua-replicate-commands there"
            )
        elsewhere = _keys_elsewhere(name, command)
        keys = {(self.database, one) for one in names} | elsewhere
        self.changed |= keys
        if name in PER_KEY:
            step = positions.step
            parts = [(b"SET" if step == 2 else b"DEL", *command[place : place + step]) for place in range(1, len(command), step)]
            return [
                (self._shards.node_of(part[1]), packed(*part)) for part in parts if (self.database, part[1]) not in self.stale
            ]
        together = not elsewhere and (not self._shards.owners or len({key_slot(one) for one in names}) == 1)
        if self.is_copied and together and self.stale.isdisjoint(keys) and _is_repeatable(name, command):
            return ((self._shards.node_of(names[0]), keys_guard(name, names) + wire),)
        self.mark_stale(keys)
        return ()

    def _flush(self, name: bytes, command: Command) -> Iterable[tuple[str, bytes]]:
        self.stale = {key for key in self.stale if name == b"FLUSHDB" and key[0] != self.database}
        return [(shard, packed(name, *command[1:])) for shard in self._shards.primaries]

    def _swap(self, first: int, second: int) -> Iterable[tuple[str, bytes]]:
        if self._shards.owners or not self.is_copied:
            raise StartAgain("the source swapped two databases")
        other = {first: second, second: first}
        self.mark_stale([(other[database], name) for database, name in self.stale if database in other])
        self.changed |= {(other[database], name) for database, name in self.changed if database in other}
        return ((self._shards.primaries[0], packed("SWAPDB", str(first), str(second))),)


def _is_repeatable(name: bytes, command: Command) -> bool:
    """Whether a command has the same result on a target that holds the same keys."""
    if name in NOT_REPEATABLE or len(command) > MOST_WORDS:
        return False
    return not expires_relatively(name, command) and not (name.startswith(b"TS.") and takes_own_time(command))


def _keys_elsewhere(name: bytes, command: Command) -> set[Key]:
    """Keys that MOVE and COPY write in another database."""
    if name == b"MOVE":
        return {(int(command[2]), command[1])}
    options = [word.upper() for word in command]
    if name == b"COPY" and b"DB" in options[3:]:
        return {(int(command[options.index(b"DB", 3) + 1]), command[2])}
    return set()
