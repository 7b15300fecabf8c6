"""Gives keys of a stack that is in use the state that they have on a scratch server.

Each write is conditional, so a key that an application writes meanwhile stays as it is.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from redis.crc import key_slot

from topologies.data.copy.key_states import (
    Ask,
    State,
    digest_of,
    fingerprints,
    in_batches,
    read_states,
    read_values,
    scan,
    surely_differ,
)
from topologies.data.copy.key_values import NO_EXPIRY, STRING, KeyValues
from topologies.data.copy.large_keys import copy_in_parts
from topologies.data.copy.opaque_keys import READABLE_TYPES
from topologies.data.copy.target_shards import TargetConnection, TargetShards
from topologies.data.log_commands import Key
from topologies.data.scratch_server import ScratchConnection
from topologies.errors import CheckFailed
from topologies.servers.key_connection import RawCommand
from topologies.servers.resp import restore_command
from topologies.servers.server_connection import Refused
from topologies.spec.modules import search, time_series

OWN_KEY = re.compile(rb"\{?redis-topologies[:}]")
"""Keys of drills, probes and journals. They are no data of the user's, and an old journal must not come back."""
KEY_OVERHEAD_BYTES = 64
"""What MEMORY USAGE leaves out: the entries of a key in the tables of keys and expiries."""
REPLICA_SECONDS = 20


@dataclass
class Differences:
    """Keys that only the scratch server has are `missing`, and those that only the stack has are `surplus`."""

    identical: int = 0
    missing: list[Key] = field(default_factory=list)
    changed: list[Key] = field(default_factory=list)
    surplus: list[Key] = field(default_factory=list)

    @property
    def keys(self) -> list[Key]:
        return [*self.missing, *self.changed, *self.surplus]


@dataclass
class Outcome:
    """The stack has `done` keys as the scratch server has them. An application was first to write those that are `overtaken`.

    `absent` keys were written, but not found afterwards.
    """

    done: list[Key] = field(default_factory=list)
    overtaken: list[Key] = field(default_factory=list)
    absent: list[Key] = field(default_factory=list)


class Merge:
    """One scratch server and the primaries of a stack. Methods raise TargetMoved after a failover, and CheckFailed."""

    def __init__(self, session: ScratchConnection, targets: Mapping[str, TargetConnection], shards: TargetShards) -> None:
        self._session, self._targets, self._shards = session, targets, shards
        for target in targets.values():
            with suppress(
                Refused
            ):  # before Redis 7.2. Else every key looks recently used, and a full cache evicts the wrong ones
                target.ask("CLIENT", "NO-TOUCH", "ON")

    def compare(self, keys: Sequence[Key] | None) -> Differences:
        """Read these keys on both sides, or all that the scratch server has. A key that has expired does not exist."""
        found = Differences()
        for database, target, names in self._steps(scan(self._session) if keys is None else in_batches(keys)):
            with ThreadPoolExecutor(1) as pool:  # both servers read at the same time
                reading = pool.submit(fingerprints, self._session.ask, names)
                live = fingerprints(_asking(target), names)
            kept = reading.result()
            doubtful = [key for key in kept if key in live and (kept[key] is None or kept[key] != live[key])]
            changed = [key for key in doubtful if surely_differ(kept[key], live[key])]
            changed += self._find_different(database, target, [key for key in doubtful if key not in changed])
            found.missing += [(database, key) for key in kept if key not in live]
            found.changed += [(database, key) for key in changed]
            found.surplus += [(database, key) for key in live if key not in kept]
            found.identical += len(kept.keys() & live.keys()) - len(changed)
        return found

    def kept_states(self, keys: Sequence[Key]) -> dict[Key, State]:
        states: dict[Key, State] = {}
        for database, _, names in self._steps(in_batches(keys)):
            states |= {(database, name): state for name, state in read_states(self._session.ask, database, names).items()}
        return states

    def live_states(self, keys: Sequence[Key]) -> dict[Key, State]:
        states: dict[Key, State] = {}
        for database, target, names in self._steps(in_batches(keys)):
            states |= {(database, name): state for name, state in read_states(_asking(target), database, names).items()}
        return states

    def keys_of_modules(self, keys: Sequence[Key]) -> set[Key]:
        """Those of the keys that have the type of a module on the scratch server."""
        found: set[Key] = set()
        for database, _, names in self._steps(in_batches(keys)):
            kinds = self._session.ask_all([("TYPE", name) for name in names])
            found |= {(database, name) for name, kind in zip(names, kinds, strict=True) if kind not in READABLE_TYPES}
        return found

    def growth(self, keys: Sequence[Key]) -> Counter[str]:
        """The bytes of memory that each primary needs to take these keys. The largest counts twice, because it is in transit."""
        growth = Counter[str]()
        largest = Counter[str]()
        for _, target, names in self._steps(in_batches(keys)):
            node = target.node.name
            kept_sizes = self._session.ask_all([("MEMORY", "USAGE", name, "SAMPLES", 0) for name in names])
            live_sizes = target.ask_here([("MEMORY", "USAGE", name) for name in names])
            for kept, live in zip(kept_sizes, live_sizes, strict=True):
                if kept:
                    growth[node] += max(0, kept - live) if _worked(target, live) else kept + KEY_OVERHEAD_BYTES
                    largest[node] = max(largest[node], kept)
        return growth + largest

    def add(self, keys: Sequence[Key], may_evict: bool) -> Outcome:
        """Write keys unless they exist, and look for each at its primary. A cache that `may_evict` can have dropped one."""
        outcome = Outcome()
        for database, target, names in self._steps(in_batches(keys)):
            written = {key for values in read_values(self._session.ask, names) for key in self._create(target, values)}
            is_live = target.ask_here([("EXISTS", key) for key in names])
            is_kept = self._session.ask_all([("EXISTS", key) for key in names])
            for key, live, kept in zip(names, is_live, is_kept, strict=True):
                if _worked(target, live) or (may_evict and key in written):
                    (outcome.done if key in written else outcome.overtaken).append((database, key))
                elif kept:
                    outcome.absent.append((database, key))
        return outcome

    def replace(self, expected: Mapping[Key, State]) -> Outcome:
        """Overwrite or delete each key, if it still has the expected state."""
        outcome = Outcome()
        for database, target, names in self._steps(in_batches(list(expected))):
            for name in names:
                with self._replacement(target, name) as command:
                    is_done = _write_if_unchanged(target, database, name, expected[database, name], command)
                (outcome.done if is_done else outcome.overtaken).append((database, name))
        return outcome

    def link_series(self, written: Sequence[Key]) -> Iterator[Key]:
        """Create the compaction rules of written series, which RESTORE drops; yields the series for which that is refused."""
        if not time_series.has_time_series(self._session.ask):
            return
        for database, target, keys in self._steps(in_batches(written)):
            for source, *_ in time_series.families_of(self._session.ask, keys):
                rules = time_series.Links.of(self._session.ask("TS.INFO", source)).rules
                if time_series.link(_asking(target), source, rules, is_copy=False):
                    yield database, source

    def add_definitions(self, kept: search.Definitions, dry_run: bool) -> tuple[list[str], list[str]]:
        """Add what Search lacks on the primaries. Returns the commands, and notes on what differs afterwards."""
        added: list[str] = []
        notes: list[str] = []
        for name, target in self._targets.items():
            target.select(0)
            wanted = search.for_shard(kept, target.ask, lambda word, name=name: self._shards.node_of(word) == name)  # type: ignore[misc]
            try:
                commands = (
                    [*search.missing_commands(wanted, target.ask)] if dry_run else search.add_definitions(wanted, target.ask)
                )
            except Refused as error:
                raise CheckFailed(f"{name} refuses a definition of Search: {error}") from None
            added += [search.shown([b" ".join(command[:2])]) for command in commands]
            notes += [] if dry_run else search.differences(wanted, target.ask, name)
        return list(dict.fromkeys(added)), notes

    def served_by(self, nodes: Collection[str], keys: Iterable[Key]) -> set[Key]:
        """Those of the keys whose primary is one of these nodes."""
        return {key for key in keys if self._shards.node_of(key[1]) in nodes}

    def _steps(self, batches: Iterator[tuple[int, list[bytes]]]) -> Iterator[tuple[int, TargetConnection, list[bytes]]]:
        """Split the user's keys of each batch by primary, and select their database on both sides."""
        for database, batch in batches:
            for name, keys in self._shards.split(key for key in batch if not OWN_KEY.match(key)).items():
                self._select(database, self._targets[name])
                yield database, self._targets[name], keys

    def _select(self, database: int, target: TargetConnection) -> None:
        self._session.ask("SELECT", database)
        try:
            target.select(database)
        except Refused as error:
            raise CheckFailed(f"the files have keys in database {database}, and {target.node.name} refuses it: {error}") from None

    def _find_different(self, database: int, target: TargetConnection, keys: list[bytes]) -> list[bytes]:
        """Bisect by digest."""
        if not keys or digest_of(self._session.ask, database, keys) == digest_of(target.ask, database, keys):
            return []
        if len(keys) == 1:
            return keys
        half = len(keys) // 2
        return self._find_different(database, target, keys[:half]) + self._find_different(database, target, keys[half:])

    def _create(self, target: TargetConnection, values: KeyValues) -> Iterator[bytes]:
        """Write keys unless they exist; yields those that were written."""
        rows = zip(values.keys, values.values, values.expiries, values.forms, strict=True)
        commands = {key: _write(key, value, expiry, form) for key, value, expiry, form in rows if value is not None}
        for key, reply in zip(commands, target.ask_here(list(commands.values())), strict=True):
            if not (isinstance(reply, Refused) and "BUSYKEY" in str(reply)) and _worked(target, reply):
                yield key
        for key, kind, expiry in values.large:
            with self._draft(target, key, kind, expiry) as draft:
                is_written = draft and _asking(target)("RENAMENX", draft, key)
            if is_written:
                yield key

    @contextmanager
    def _replacement(self, target: TargetConnection, key: bytes) -> Iterator[RawCommand]:
        """The one command that gives a key the state of the scratch server."""
        (values,) = read_values(self._session.ask, [key])
        if values.large:
            with self._draft(target, *values.large[0]) as draft:
                yield ("RENAME", draft, key) if draft else ("UNLINK", key)
        elif (value := values.values[0]) is not None:
            yield _write(key, value, values.expiries[0], values.forms[0], may_replace=True)
        else:
            yield ("UNLINK", key)

    @contextmanager
    def _draft(self, target: TargetConnection, key: bytes, kind: str, expiry_ms: int) -> Iterator[bytes | None]:
        """Build a large key under another name of its slot, so that nobody sees a part of it; None if it has expired.

        The next merge replaces a leftover.
        """
        slot = key_slot(key)
        draft = next(name for number in count() if key_slot(name := b"redis-topologies:merge:%d" % number) == slot)
        if not self._session.ask("EXISTS", key):
            yield None
            return
        self._session.ask("RENAME", key, draft)
        try:
            copy_in_parts(self._session, target, draft, kind, expiry_ms)
            if self._session.ask("EXISTS", draft):
                self._session.ask("RENAME", draft, key)
                yield draft
            else:
                yield None
        finally:
            target.ask_here([("UNLINK", draft)])


def await_replicas(primaries: Iterable[TargetConnection]) -> None:
    """Wait until the replicas have what was written on these connections, so that a failover does not take it back."""
    for primary in primaries:
        online = sum("state=online" in value for value in primary.info("replication").values())
        if online and primary.ask("WAIT", online, REPLICA_SECONDS * 1000) < online:  # type: ignore[operator]
            raise CheckFailed(f"the replicas of {primary.node.name} did not get the merged keys in {REPLICA_SECONDS} s")


def _write_if_unchanged(target: TargetConnection, database: int, key: bytes, expected: State, command: RawCommand) -> bool:
    ask = _asking(target)

    def is_as_expected() -> bool:
        return read_states(ask, database, [key])[key] == expected

    if _write_under_watch(target, key, is_as_expected, command):
        return True
    # WATCH takes some reads of modules for writes, such as TS.INFO. So only a DUMP is read under it this time.
    dumped = fingerprints(ask, [key])
    if not dumped.get(key) or not is_as_expected():
        return False
    return _write_under_watch(target, key, lambda: fingerprints(ask, [key]) == dumped, command)


def _write_under_watch(target: TargetConnection, key: bytes, condition: Callable[[], bool], command: RawCommand) -> bool:
    ask = _asking(target)
    ask("WATCH", key)
    if not condition():
        ask("UNWATCH")
        return False
    *_, replies = (_worked(target, reply) for reply in target.ask_here([("MULTI",), command, ("EXEC",)]))
    if replies is None:
        return False
    if isinstance(replies[0], Exception):
        raise target.refusal(Refused(str(replies[0])))
    return True


def _write(key: bytes, value: bytes, expiry: int | bytes, form: int, may_replace: bool = False) -> RawCommand:
    if form != STRING:
        return restore_command(key, value, expiry, "REPLACE") if may_replace else restore_command(key, value, expiry)
    command: RawCommand = ("SET", key, value) if may_replace else ("SET", key, value, "NX")
    return command if expiry == NO_EXPIRY else (*command, "PXAT", expiry)


def _worked(target: TargetConnection, reply: Any) -> Any:
    if isinstance(reply, Refused):
        raise target.refusal(reply)
    return reply


def _asking(target: TargetConnection) -> Ask:
    return lambda *command: _worked(target, target.ask_here([command])[0])
