"""Mirrors a source that refuses replication, as managed services do: reads all keys, then rereads those that change.

The mirror is a local server that the rest of the migration uses as its source. Changes arrive as keyspace notifications, which
are not redelivered, so a broken connection means reading everything again.

Some changes send no notification, and `settle` finds them. It rereads consumer groups, vector sets, functions and Search indexes.
It detects new vector sets, new module keys and changes of whole databases by command call counts.
"""

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any

import redis
from redis.crc import key_slot

from topologies.data.copy.snapshot_requirements import server_fields
from topologies.data.log_commands import Key, by_database
from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.migration.module_obstacles import ask_each
from topologies.migration.notifications import PROBE, Events, require_notifications
from topologies.migration.obstacles import require_no_functions
from topologies.migration.probes import count_calls
from topologies.migration.relay import LOOPBACK, MIRROR, POLL_SECONDS, Relay, find_relays, start_relays
from topologies.migration.source import Source
from topologies.migration.source_server import TIMEOUTS, Login, SourceServer, binary_client, binary_connection
from topologies.servers.replies import databases_with_keys, info_fields, slots_in
from topologies.servers.server_connection import BinaryConnection, Refused
from topologies.spec.modules import search, time_series
from topologies.spec.modules.known import NOTIFYING
from topologies.stack.inventory import TemporaryEngine
from topologies.util.waiting import Deadline

NOT_REPORTED = ("flushall", "flushdb", "swapdb", "vadd")
"""Commands after which everything is read again."""
NO_WRITES = frozenset({b"expired", b"hexpired", b"evicted", b"keymiss"})
"""Events that come without a write of an application. After `hexpired`, `del` says that no field was left."""
REPORTED_TYPES = frozenset({b"string", b"list", b"set", b"zset", b"hash"})
"""Types for which every change sends a notification."""
CHECKSUM = slice(-8, None)
MOST_KEYS, BATCH_BYTES = 500, 4 << 20
"""Limits per batch of reads, which blocks the source."""
SCAN_COUNT = 1000
WAIT_SECONDS = 0.02
SETTLE_SECONDS = 60.0


class KeyFollower:
    """Copies the keys of one server to the mirror, in a thread of its own: all of them, and then those that change."""

    def __init__(self, server: SourceServer, login: Login, mirror: Relay, knows_times: bool, copies_indexes: bool = True) -> None:
        self._copies_indexes = copies_indexes
        self._name, self._slots = str(server), frozenset(slots_in(server.slots))
        self._expiry = "PEXPIRETIME" if knows_times else "PTTL"
        self._options = ("REPLACE", "ABSTTL") if knows_times else ("REPLACE",)
        self._source = binary_connection(server, login)
        self._mirror = mirror.connect()
        self._client = binary_client(server, login)
        self._changed: dict[Key, None] = {}
        self._silent: dict[Key, bytes] = {}
        """Checksums of the mirrored keys that can change without a notification. Expiry changes are always notified."""
        self._functions = b""
        self._indexes: search.Definitions | None = None
        self.uncopied_indexes: set[bytes] = set()
        """Those that the source does not describe well enough to create them."""
        self._most_keys = MOST_KEYS
        self._stop, self._marks, self._seen = threading.Event(), 0, 0
        self._problem: Exception | None = None
        self._is_complete = False
        self.keys = 0
        self._writes, self.written = 0, 0
        """Counts of application writes: so far, and as of the last `settle`."""
        self._field_expired: Key | None = None
        """The key of the latest event, if that was `hexpired`."""
        self._thread = threading.Thread(target=self._follow, name=f"mirror of {self._name}", daemon=True)
        self._thread.start()

    @property
    def is_complete(self) -> bool:
        """Whether all keys were read once; raises Unreachable when that has failed."""
        self._raise_problem()
        return self._is_complete

    def settle(self, seconds: float) -> None:
        """Wait until everything that has changed before this call was read."""
        self._marks += 1
        wanted, deadline = self._marks, Deadline(f"the last changes of {self._name}", seconds, WAIT_SECONDS / 10)
        while self._seen < wanted:
            self._raise_problem()
            if not deadline.pause():
                raise Unreachable(deadline.timeout_message)

    def close(self) -> None:
        self._stop.set()
        self._thread.join(TIMEOUTS.command_seconds)
        self._client.close()
        self._source.close()
        self._mirror.close()

    def _raise_problem(self) -> None:
        if isinstance(self._problem, Refused):
            raise CheckFailed(f"a key of {self._name} cannot be copied: {self._problem}")
        if isinstance(self._problem, CheckFailed):
            raise self._problem
        if self._problem is not None:
            raise Unreachable(f"the changes of {self._name} cannot be followed any more: {self._problem}; run the command again")

    def _follow(self) -> None:
        try:
            events = Events(self._client)
            calls, reading = self._calls(), self._read_all()
            self._copy_indexes()
            asked = answered = 0
            is_busy = True
            while not self._stop.is_set():
                if (mark := self._marks) > asked:
                    if (now := self._calls()) != calls:
                        calls, reading = now, self._read_all()
                        self._silent.clear()
                        self._writes += 1
                    self._changed |= dict.fromkeys(self._silent)
                    self._copy_functions()
                    self._copy_indexes()
                    events.ping()
                    asked = mark
                answered = asked if self._receive(events, 0 if is_busy else WAIT_SECONDS) else answered
                is_reading = next(reading, None) is not None
                if not is_reading and self._changed:
                    self._copy_changed()
                is_busy = is_reading or bool(self._changed)
                self._is_complete = self._is_complete or not is_busy
                if not is_busy and answered > self._seen:
                    self.written, self._seen = self._writes, answered
        except (redis.RedisError, ToolkitError, OSError) as error:
            self._problem = error

    def _calls(self) -> list[int]:
        """The call counts of write commands that send no notification."""
        calls = count_calls(info_fields(bytes(self._source.ask("INFO", "commandstats")).decode()))
        of_modules = sorted(name for name in calls if "." in name and not name.startswith(NOTIFYING))
        return [calls.get(name, 0) for name in (*NOT_REPORTED, *filter(self._may_write, of_modules))]

    def _may_write(self, command: str) -> bool:
        try:
            [found] = self._source.ask("COMMAND", "INFO", command)
        except Refused:
            return True
        return not found or b"write" in found[2]

    def _receive(self, events: Events, seconds: float) -> bool:
        """Note the keys of the events that have come; returns whether the answer to a PING was among them."""
        while (message := events.next(seconds)) is not None:
            if message[0] == b"pong":
                return True
            _, _, channel, event = message
            place, _, name = channel.partition(b"__:")
            seconds = 0
            if name.startswith(PROBE.encode()):
                continue
            key = (int(place.partition(b"@")[2]), name)
            self._changed[key] = None
            self._silent.pop(key, None)
            self._writes += event not in NO_WRITES and not (event == b"del" and self._field_expired == key)
            self._field_expired = key if event == b"hexpired" else None
        return False

    def _read_all(self) -> Iterator[int]:
        """Copy all keys, and remove those that only the mirror has; step by step."""
        for database in _databases_in(self._source):
            for names in _scan(self._source, database):
                done = 0
                while done < len(names):
                    chosen = names[done : done + self._most_keys]
                    self._copy(database, chosen)
                    done += len(chosen)
                    self.keys += len(chosen)
                    yield len(chosen)
        for database in _databases_in(self._mirror):
            for present in _scan(self._mirror, database):
                names = [name for name in present if not self._slots or key_slot(name) in self._slots]
                found = _ask(self._source, database, [("EXISTS", name) for name in names])
                self._changed |= {(database, name): None for name, exists in zip(names, found, strict=True) if not exists}
                yield len(present)

    def _copy_changed(self) -> None:
        chosen = list(islice(self._changed, self._most_keys))
        for key in chosen:
            del self._changed[key]
        for database, names in by_database(chosen).items():
            self._copy(database, names)

    def _copy(self, database: int, names: Sequence[bytes]) -> None:
        """Write keys to the mirror as the source has them now; those that are gone there are removed."""
        questions = [command for name in names for command in ((self._expiry, name), ("TYPE", name), ("DUMP", name))]
        replies = _ask(self._source, database, questions)
        commands: list[tuple[Any, ...]] = []
        size, series = 1, []
        for name, expiry, kind, value in zip(names, replies[::3], replies[1::3], replies[2::3], strict=True):
            size += len(value or b"")
            known = self._silent.pop((database, name), None)
            if value is not None and kind not in REPORTED_TYPES:
                self._silent[database, name] = value[CHECKSUM]
                if value[CHECKSUM] == known:
                    continue
                self._writes += known is not None
            if kind == time_series.TYPE:
                series.append(name)
            commands.append(
                ("DEL", name) if value is None else ("RESTORE", name, max(0, expiry), value, *self._options)
            )  # fmt: skip
        _ask(self._mirror, database, commands)
        self._link(series)
        self._most_keys = max(1, min(MOST_KEYS, 2 * self._most_keys, len(names) * BATCH_BYTES // size))

    def _link(self, series: Sequence[bytes]) -> None:
        """Create the compaction rules from and to series that were just copied: a DUMP of the source does not have them."""
        links = self._read_links(series)
        links |= self._read_links([*{one.source for one in links.values() if one.source} - links.keys()])
        for name, one in links.items():
            if one.rules:  # a destination that is not here yet is linked when it comes
                time_series.link(self._mirror.ask, name, one.rules, is_copy=True)

    def _read_links(self, series: Sequence[bytes]) -> dict[bytes, time_series.Links]:
        infos = ask_each(self._source, [("TS.INFO", name) for name in series])
        return {name: time_series.Links.of(info) for name, info in zip(series, infos, strict=True) if info}

    def _copy_indexes(self) -> None:
        """Every shard of a source has the same, so one follower does it."""
        if not (self._copies_indexes and search.has_search(self._mirror.ask)):
            return
        try:
            wanted = search.read_indexes(self._source.ask)
        except Refused:
            with suppress(Refused):
                self._source.ask("FT._LIST")
                raise CheckFailed(f"the Search indexes of {self._name} cannot be read: allow FT.INFO and FT.SYNDUMP") from None
            return  # Redis 8 counts FT._LIST as administration; `module_notes` tells the user
        if wanted == self._indexes:
            return
        self._writes += self._indexes is not None
        self._indexes, self.uncopied_indexes = wanted, set()
        self._mirror.ask("SELECT", 0)
        for name, index in search.read_indexes(self._mirror.ask).indexes.items():
            if name not in wanted.indexes or wanted.indexes[name].schema != index.schema:
                self._mirror.ask("FT.DROPINDEX", name)
        for name, index in wanted.indexes.items():
            with suppress(Refused):  # it is missing then
                search.add_definitions(search.Definitions({name: index}), self._mirror.ask)
        self.uncopied_indexes = wanted.indexes.keys() - search.index_names(self._mirror.ask)

    def _copy_functions(self) -> None:
        try:
            found = self._source.ask("FUNCTION", "DUMP")
        except Refused as error:
            require_no_functions(self._source, self._name, error)
            return
        if found != self._functions:
            self._writes += bool(self._functions)
            self._mirror.ask("FUNCTION", "RESTORE", found, "FLUSH")
            self._functions = found


def _databases_in(connection: BinaryConnection) -> list[int]:
    """The databases that have keys now: a service may hide how many it has."""
    return databases_with_keys(info_fields(bytes(connection.ask("INFO", "keyspace")).decode()))


def _ask(connection: BinaryConnection, database: int, commands: Sequence[tuple[Any, ...]]) -> list[Any]:
    return connection.ask_all([("SELECT", database), *commands])[1:]


def _scan(connection: BinaryConnection, database: int) -> Iterator[list[bytes]]:
    cursor = b"0"
    while True:
        [[cursor, names]] = _ask(connection, database, [("SCAN", cursor, "COUNT", SCAN_COUNT)])
        if names:
            yield names
        if cursor == b"0":
            return


class Mirror:
    """The mirror of a source, which is followed until `close`. `source` is the mirror as a source."""

    def __init__(self, server: Relay, followed: Source) -> None:
        self._server, self._followed = server, followed
        databases = max(one.databases for one in followed.primaries)
        knows_times = followed.version_number >= (7, 0)  # before that, expiries are off by the milliseconds that reading takes
        place = SourceServer(LOOPBACK, server.address[1], databases=databases)
        self.source = Source("standalone", followed.engine, followed.version, (place,), Login("", server.password))
        self._followers = [
            KeyFollower(one, followed.login, server, knows_times, one == followed.primaries[0]) for one in followed.primaries
        ]

    @property
    def written(self) -> int:
        """The number of application writes between the start of mirroring and the last `settle`."""
        return sum(follower.written for follower in self._followers)

    @property
    def uncopied_indexes(self) -> set[bytes]:
        return self._followers[0].uncopied_indexes

    def require_notifications(self) -> None:
        """Raises CheckFailed when the source has stopped reporting its changes."""
        require_notifications(self._followed)

    def await_complete(self, report: Callable[[int], None]) -> None:
        """Wait until all keys were read once; `report` gets their number."""
        while not all(follower.is_complete for follower in self._followers):
            report(sum(follower.keys for follower in self._followers))
            time.sleep(POLL_SECONDS)

    def close(self) -> None:
        """Stop following. The data stays, for the next command."""
        for follower in self._followers:
            follower.close()

    def settle(self, seconds: float = SETTLE_SECONDS) -> int:
        """Wait until the mirror has every change made so far; returns its replication offset."""
        for follower in self._followers:
            follower.settle(seconds)
        return int(self._server.server.ask_once(server_fields)["master_repl_offset"])


def open_mirror(stack: str, engine: TemporaryEngine | str, source: Source) -> Mirror:
    """Start mirroring a source, reusing the mirror of an earlier command if there is one."""
    require_notifications(source)
    servers = find_relays(stack, MIRROR)
    if not servers:
        databases = max(server.databases for server in source.primaries)
        nobody = Source("standalone", source.engine, source.version, (SourceServer("", 0, databases=databases),), Login())
        servers = start_relays(stack, MIRROR, engine, nobody)
        servers[0].await_start()
    return Mirror(servers[0], source)
