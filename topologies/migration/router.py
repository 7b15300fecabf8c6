"""Decides which shard of the target gets each command of the replication stream. Pure.

Most commands are passed on as they are. Where that would give another result than at the source, the keys become *stale*: they
are copied afterwards, as the source has them by then. So no command needs a translation of its own.

Commands reach the target late, by hours when no process runs, and the target expires keys by its own clock. So a command whose
result depends on what a key holds comes after a *guard*, with which the target checks that the key is still there (apply.lua).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import batched

from redis.crc import key_slot

from topologies.data.copy.target_shards import TargetShards
from topologies.data.log_commands import Key
from topologies.errors import CheckFailed
from topologies.migration.stream_commands import (
    FIELD_EXPIRY,
    FLUSHES,
    NOT_DATA,
    PER_KEY,
    KeyPositions,
    is_repeatable,
    keys_in_other_database,
    needed_fields,
    replaces_value,
)
from topologies.servers.replication_stream import Command
from topologies.servers.resp import packed
from topologies.spec.modules.time_series import RULE_COMMANDS

Routes = Sequence[tuple[str, bytes]]
"""Primaries of the target, each with the bytes that it gets."""

ON_SLOTS = frozenset({b"TRIMSLOTS", b"CLUSTER"})
"""A relay is in no cluster, so it cannot run these, and keeps keys that the source has dropped."""
COUNTED_KEYS = frozenset({b"ZUNIONSTORE", b"ZINTERSTORE", b"ZDIFFSTORE"})
"""Their arguments are the key that they write, the number of keys that they read, and those keys."""
UNDECLARED_SECOND_KEY = frozenset({b"MOVE", *RULE_COMMANDS})
"""COMMAND names one key for these, but they write two."""
OVERWRITE_LAST = frozenset({b"RENAME", b"RENAMENX", b"COPY"})


class StartAgain(CheckFailed):
    """The copy cannot be continued: empty the target and copy everything once more."""


class Router:
    """Routes one stream, and keeps track of the keys that it has changed.

    `is_copied` turns true when all keys were copied. Until then the target may lack a key, so a command that depends on its
    value makes it stale. `changed` collects the written keys until the caller empties it, and `newly_stale` has the stale keys
    that the caller has not saved on the target yet. `ask_keys` asks a server for the keys of a command.
    """

    def __init__(
        self, shards: TargetShards, positions: Mapping[bytes, KeyPositions], ask_keys: Callable[[Command], list[bytes]]
    ) -> None:
        self._shards = shards
        self._positions = positions
        self._ask_keys = ask_keys
        self.database = 0
        self.is_copied = False
        self.stale: set[Key] = set()
        self.newly_stale: list[Key] = []
        self.changed: set[Key] = set()

    def shard_of(self, key: bytes) -> str:
        return self._shards.node_of(key)

    def route(self, command: Command, wire: bytes) -> Routes:
        """Route a command, which the source has sent as `wire`. Raises StartAgain, and CheckFailed if it hides its keys."""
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
        positions = self._positions_of(name, command)
        if positions.is_single and name not in UNDECLARED_SECOND_KEY:
            return self._route_one_key(name, command, wire, command[positions.first])
        return self._route_several_keys(name, command, wire, positions)

    def mark_stale(self, keys: Iterable[Key]) -> None:
        for key in keys:
            if key not in self.stale:
                self.stale.add(key)
                self.newly_stale.append(key)

    def _positions_of(self, name: bytes, command: Command) -> KeyPositions:
        """Raises StartAgain for a command that is unknown or has no keys."""
        found = self._positions.get(name)
        if found and not found.has_keys and len(command) > 1:
            found = self._positions.get(b"%b %b" % (name, command[1].upper()))
        if found and found.has_keys:
            return found
        reason = "names no key" if name in self._positions else "it has renamed, or has from a module that the target lacks"
        raise StartAgain(f"the source sent {name.decode(errors='replace')}, which {reason}: it cannot be passed on")

    def _route_one_key(self, name: bytes, command: Command, wire: bytes, key_name: bytes) -> Routes:
        key = (self.database, key_name)
        self.changed.add(key)
        if key in self.stale:
            return ()
        if is_repeatable(name, command):
            if replaces_value(name, command):
                return ((self.shard_of(key_name), wire),)
            if self.is_copied:
                return ((self.shard_of(key_name), self._guard_of_key(name, command, key_name) + wire),)
        self.mark_stale((key,))
        return ()

    def _guard_of_key(self, name: bytes, command: Command, key_name: bytes) -> bytes:
        can_fields_expire = FIELD_EXPIRY in self._positions
        if can_fields_expire and (fields := needed_fields(name, command)):
            return packed(b"FIELDS", key_name, *fields)
        return packed(b"KEYS", 1, key_name)

    def _route_several_keys(self, name: bytes, command: Command, wire: bytes, positions: KeyPositions) -> Routes:
        key_names = self._key_names(name, command, positions)
        elsewhere = keys_in_other_database(name, command)
        keys = {(self.database, key_name) for key_name in key_names} | elsewhere
        self.changed |= keys
        if name in PER_KEY:
            return self._route_each_key(command, positions.step)
        are_together = not elsewhere and self._share_slot(key_names)
        if self.is_copied and are_together and self.stale.isdisjoint(keys) and is_repeatable(name, command):
            return ((self.shard_of(key_names[0]), _guard_of_keys(name, key_names) + wire),)
        self.mark_stale(keys)
        return ()

    def _key_names(self, name: bytes, command: Command, positions: KeyPositions) -> list[bytes]:
        if name in RULE_COMMANDS:
            return command[1:3]
        if name in COUNTED_KEYS:
            return [command[1], *command[3 : 3 + int(command[2])]]
        key_names = self._ask_keys(command) if positions.must_ask else positions.keys_in(command)
        if not key_names:
            raise CheckFailed(
                f"the source sent {name.decode()} without the keys that it writes; set lua-replicate-commands there"
            )
        return key_names

    def _share_slot(self, key_names: Sequence[bytes]) -> bool:
        is_cluster = bool(self._shards.owners)
        return not is_cluster or len(set(map(key_slot, key_names))) == 1

    def _route_each_key(self, command: Command, words_per_key: int) -> Routes:
        single_command = b"SET" if words_per_key == 2 else b"DEL"
        routes = []
        for key_name, *value in batched(command[1:], words_per_key, strict=True):
            if (self.database, key_name) not in self.stale:
                routes.append((self.shard_of(key_name), packed(single_command, key_name, *value)))
        return routes

    def _flush(self, name: bytes, command: Command) -> Routes:
        if name == b"FLUSHALL":
            self.stale = set()
        else:
            self.stale = {key for key in self.stale if key[0] != self.database}
        return [(shard, packed(name, *command[1:])) for shard in self._shards.primaries]

    def _swap(self, first: int, second: int) -> Routes:
        if self._shards.owners or not self.is_copied:
            raise StartAgain("the source swapped two databases")
        other = {first: second, second: first}
        self.mark_stale([(other[database], name) for database, name in self.stale if database in other])
        self.changed |= {(other[database], name) for database, name in self.changed if database in other}
        return ((self._shards.primaries[0], packed("SWAPDB", first, second)),)


def _guard_of_keys(name: bytes, key_names: Sequence[bytes]) -> bytes:
    """The guard lists all keys, and says how many of them must exist. A key that is only overwritten comes last."""
    if name.endswith(b"STORE") or name == b"BITOP":
        destination, *sources = key_names
        return packed(b"KEYS", len(sources), *sources, destination)
    needed = len(key_names) - 1 if name in OVERWRITE_LAST else len(key_names)
    return packed(b"KEYS", needed, *key_names)
