"""Compares a scratch server with a stack that is in use, key by key, and adds the keys that the stack lacks.

No live key is overwritten: each write is conditional, so a key that an application creates meanwhile stays as it is.
"""

import hashlib
import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from redis.crc import key_slot

from topologies.data.copy.key_values import LARGE_BYTES, NO_EXPIRY, READ_VALUES, STRING, KeyValues
from topologies.data.copy.large_keys import copy_in_parts
from topologies.data.copy.snapshot_requirements import used_databases
from topologies.data.copy.target_shards import TargetConnection, TargetShards
from topologies.data.scratch_server import ScratchConnection
from topologies.data.server_digest import DigestReader
from topologies.errors import CheckFailed
from topologies.servers.capacity import ADD_CONSENT, more_memory
from topologies.servers.key_connection import RawCommand
from topologies.servers.resp import restore_command
from topologies.servers.server_connection import Refused
from topologies.spec.modules import search, time_series
from topologies.stack.inventory import Inventory
from topologies.util.byte_sizes import format_bytes

OWN_KEY = re.compile(rb"\{?redis-topologies[:}]")
"""Keys of drills, probes and journals. They are no data of the user's, and an old journal must not come back."""
KEYS_PER_STEP = 250
READ_BYTES = 1 << 18
"""Both limit how long one call keeps the clients of a live server waiting."""

Key = tuple[int, bytes]
"""A database and a name."""


@dataclass
class Findings:
    """The keys of a scratch server by what the stack has of them. `merged` were missing, and were found there after the write.

    `definitions` are the commands for what Search lacks outside the keys, and `notes` say what of that differs.
    """

    identical: int = 0
    missing: list[Key] = field(default_factory=list)
    different: list[Key] = field(default_factory=list)
    merged: list[Key] = field(default_factory=list)
    definitions: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


class Merge:
    """One scratch server and the primaries of a stack. Methods raise TargetMoved after a failover, and CheckFailed."""

    def __init__(self, session: ScratchConnection, targets: Mapping[str, TargetConnection], shards: TargetShards) -> None:
        self._session, self._targets, self._shards = session, targets, shards
        for target in targets.values():
            with suppress(
                Refused
            ):  # before Redis 7.2. Else every key looks recently used, and a full cache evicts the wrong ones
                target.ask("CLIENT", "NO-TOUCH", "ON")

    def compare(self) -> Findings:
        """Read both sides; nothing is changed. A key that has expired counts for nothing."""
        findings = Findings()
        for database, target, keys in self._steps(self._scan()):
            kept, live = _fingerprints(self._session.ask, keys), _fingerprints(_asking(target), keys)
            doubtful = [key for key in kept if key in live and (kept[key] is None or kept[key] != live[key])]
            different = self._find_different(database, target, doubtful)
            findings.missing += [(database, key) for key in kept if key not in live]
            findings.different += [(database, key) for key in different]
            findings.identical += len(kept.keys() & live.keys()) - len(different)
        return findings

    def require_room(self, inventory: Inventory, keys: Sequence[Key]) -> None:
        """Raises CheckFailed when the keys would fill a primary, which would then evict live keys or refuse writes."""
        needed: dict[str, int] = defaultdict(int)
        for _, target, names in self._steps(_in_batches(keys)):
            needed[target.node.name] += sum(filter(None, self._session.ask_all([("MEMORY", "USAGE", name) for name in names])))
        for name, size in needed.items():
            memory = self._targets[name].info("memory")
            limit, used = int(memory["maxmemory"]), int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])
            if limit and used + size > limit:
                free = format_bytes(max(0, limit - used))
                problem = f"{name} has room for {free}, and its missing keys take {format_bytes(size)}"
                if inventory.is_cache:
                    problem += f" ({ADD_CONSENT})"
                raise CheckFailed(problem, more_memory(inventory.stack, used + size))

    def add_missing(self, found: Findings, may_evict: bool = False) -> Findings:
        """Write the missing keys, and look for each at its primary. Those that are not there stay `missing`.

        A cache that `may_evict` can have dropped a written key already.
        """
        after = Findings(found.identical, different=list(found.different))
        for database, target, keys in self._steps(_in_batches(found.missing)):
            written = {key for values in _read(self._session.ask, keys) for key in self._write(target, values)}
            is_live = target.ask_here([("EXISTS", key) for key in keys])
            is_kept = self._session.ask_all([("EXISTS", key) for key in keys])
            for key, live, kept in zip(keys, is_live, is_kept, strict=True):
                if _worked(target, live) or (may_evict and key in written):
                    (after.merged if key in written else after.different).append((database, key))
                elif kept:
                    after.missing.append((database, key))
        if time_series.has_time_series(self._session.ask):
            after.different = list(dict.fromkeys((*after.different, *self._link_series(after.merged))))
        return after

    def _link_series(self, merged: Sequence[Key]) -> Iterator[Key]:
        """Create the compaction rules whose other end the stack had already; yields the series for which that is refused."""
        for database, target, keys in self._steps(_in_batches(merged)):
            for source, *_ in time_series.families_of(self._session.ask, keys):
                rules = time_series.Links.of(self._session.ask("TS.INFO", source)).rules
                if time_series.link(_asking(target), source, rules, is_copy=False):
                    yield database, source

    def add_definitions(self, kept: search.Definitions, findings: Findings, dry_run: bool) -> None:
        """Add what Search lacks on the primaries, and note it in `findings`."""
        for name, target in self._targets.items():
            target.select(0)
            wanted = search.for_shard(kept, target.ask, lambda word, name=name: self._shards.node_of(word) == name)  # type: ignore[misc]
            try:
                commands = (
                    [*search.missing_commands(wanted, target.ask)] if dry_run else search.add_definitions(wanted, target.ask)
                )
            except Refused as error:
                raise CheckFailed(f"{name} refuses a definition of Search: {error}") from None
            findings.definitions += [search.shown([b" ".join(command[:2])]) for command in commands]
            findings.notes += [] if dry_run else search.differences(wanted, target.ask, name)
        findings.definitions = list(dict.fromkeys(findings.definitions))

    def _scan(self) -> Iterator[tuple[int, list[bytes]]]:
        for database in sorted(used_databases(self._session)):
            cursor = None
            while cursor != b"0":
                _, (cursor, keys) = self._session.ask_all([("SELECT", database), ("SCAN", cursor or 0, "COUNT", KEYS_PER_STEP)])
                yield database, [key for key in keys if not OWN_KEY.match(key)]

    def _steps(self, batches: Iterator[tuple[int, list[bytes]]]) -> Iterator[tuple[int, TargetConnection, list[bytes]]]:
        """Split batches by primary, and select their database on both sides."""
        for database, batch in batches:
            for name, keys in self._shards.split(batch).items():
                self._select(database, self._targets[name])
                yield database, self._targets[name], keys

    def _select(self, database: int, target: TargetConnection) -> None:
        self._session.ask("SELECT", database)
        try:
            target.select(database)
        except Refused as error:
            raise CheckFailed(f"the files have keys in database {database}, and {target.node.name} refuses it: {error}") from None

    def _find_different(self, database: int, target: TargetConnection, keys: list[bytes]) -> list[bytes]:
        """Bisect by digest: the bytes of equal values differ with their encoding, and with the order of hash tables."""
        if not keys:
            return []
        kept, live = (DigestReader(ask, ()).read_keys({database: keys}).all for ask in (self._session.ask, target.ask))
        self._session.ask("SELECT", database)
        target.ask("SELECT", database)
        if kept == live or len(keys) == 1:
            return [] if kept == live else keys
        half = len(keys) // 2
        return self._find_different(database, target, keys[:half]) + self._find_different(database, target, keys[half:])

    def _write(self, target: TargetConnection, values: KeyValues) -> Iterator[bytes]:
        """Write keys unless they exist; yields those that were written."""
        rows = zip(values.keys, values.values, values.expiries, values.forms, strict=True)
        commands = {key: _create(key, value, expiry, form) for key, value, expiry, form in rows if value is not None}
        for key, reply in zip(commands, target.ask_here(list(commands.values())), strict=True):
            if not (isinstance(reply, Refused) and "BUSYKEY" in str(reply)) and _worked(target, reply):
                yield key
        yield from (key for key, kind, expiry in values.large if self._write_large(target, key, kind, expiry))

    def _write_large(self, target: TargetConnection, key: bytes, kind: str, expiry_ms: int) -> bool:
        """Build the key under another name of its slot, so that nobody sees a part of it. The next merge replaces a leftover."""
        slot = key_slot(key)
        draft = next(name for number in count() if key_slot(name := b"redis-topologies:merge:%d" % number) == slot)
        if not self._session.ask("EXISTS", key):
            return False
        self._session.ask("RENAME", key, draft)
        try:
            copy_in_parts(self._session, target, draft, kind, expiry_ms)
            if not self._session.ask("EXISTS", draft):  # it has expired
                return False
            self._session.ask("RENAME", draft, key)
            return bool(_asking(target)("RENAMENX", draft, key))
        finally:
            target.ask_here([("UNLINK", draft)])


def _create(key: bytes, value: bytes, expiry: int | bytes, form: int) -> RawCommand:
    if form == STRING:
        return ("SET", key, value, "NX") if expiry == NO_EXPIRY else ("SET", key, value, "NX", "PXAT", expiry)
    return restore_command(key, value, expiry)


def _in_batches(keys: Sequence[Key]) -> Iterator[tuple[int, list[bytes]]]:
    for database in sorted({database for database, _ in keys}):
        names = [name for number, name in keys if number == database]
        for start in range(0, len(names), KEYS_PER_STEP):
            yield database, names[start : start + KEYS_PER_STEP]


def _worked(target: TargetConnection, reply: Any) -> Any:
    if isinstance(reply, Refused):
        raise target.refusal(reply)
    return reply


def _asking(target: TargetConnection) -> Callable[..., Any]:
    return lambda *command: _worked(target, target.ask_here([command])[0])


def _read(ask: Callable[..., Any], keys: Sequence[bytes]) -> Iterator[KeyValues]:
    while keys:
        values = KeyValues.of(keys, ask("EVAL_RO", READ_VALUES, 0, READ_BYTES, LARGE_BYTES, *keys))
        yield values
        keys = keys[len(values.keys) :]


def _fingerprints(ask: Callable[..., Any], keys: Sequence[bytes]) -> dict[bytes, object]:
    """For each key that exists, something that is equal for equal bytes and expiries; None for a large key."""
    found: dict[bytes, object] = {}
    for values in _read(ask, keys):
        rows = zip(values.keys, values.values, values.expiries, values.forms, strict=True)
        found |= {key: (form, expiry, hashlib.sha256(value).digest()) for key, value, expiry, form in rows if value is not None}
        found |= dict.fromkeys(key for key, _, _ in values.large)
    return found
