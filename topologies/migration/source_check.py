"""Checks a relay against the source itself, for the keys that replicas are known to get wrong, and corrects it.

The target agrees with the relay, so no comparison of these two finds what Redis 8.0.2 does:

- A replica ignores HPERSIST when the time of the field has passed by its own clock, as after the relay stood still.
- HINCRBYFLOAT takes the expiry from a field on replicas.
- VADD is not replicated when it changes an element that exists.

Only a source that has run these commands is read.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from topologies.data.copy.snapshot_requirements import server_fields
from topologies.data.log_commands import Key, by_database
from topologies.data.server_digest import DigestReader
from topologies.errors import CheckFailed
from topologies.migration.probes import count_calls
from topologies.migration.server_flow import Flow
from topologies.migration.source_facts import count_expiring_hashes
from topologies.migration.source_server import Login, SourceServer, binary_connection
from topologies.servers.replies import databases_with_keys, info_fields
from topologies.servers.resp import restore_command
from topologies.servers.server_connection import BinaryConnection, Refused

HASH, VECTOR_SET = b"hash", b"vectorset"
SET_FIELD_EXPIRY = frozenset({"hexpire", "hpexpire", "hexpireat", "hpexpireat", "hsetex", "hgetex", "hpersist"})
LOSE_FIELD_EXPIRY = frozenset({"hpersist", "hgetex", "hincrbyfloat"})
BATCH = 200


def doubtful_types(fields: Mapping[str, str]) -> set[bytes]:
    """The types of keys that replicas of a server may hold differently, given its INFO with commandstats. Pure."""
    used = count_calls(fields).keys()
    has_field_expiry = count_expiring_hashes(fields) or used & SET_FIELD_EXPIRY
    return {*([HASH] if has_field_expiry and used & LOSE_FIELD_EXPIRY else []), *([VECTOR_SET] if "vadd" in used else [])}


class SourceCheck:
    """Collects suspects while the source is in use, so that little is left to read when writes pause."""

    def __init__(self, flow: Flow, server: SourceServer, login: Login) -> None:
        self._flow, self._server, self._login = flow, server, login
        self._suspects: set[Key] = set()
        self._vector_sets: set[Key] = set()
        self._vector_writes = 0

    def find_suspects(self, keys: Iterable[Key] | None = None) -> None:
        """Look at these keys, or at all, and at the suspects so far. Most of them only differ because they are being written."""
        relay = self._flow.control
        with self._source() as source:
            answers = source.ask_all([("INFO", "commandstats"), ("INFO", "keyspace")])
            fields = info_fields(b"".join(answers).decode(errors="replace"))
            if not (types := doubtful_types(fields)):
                return
            chosen = {*(_scan(relay, types) if keys is None else keys), *self._suspects}
            if (vector_writes := count_calls(fields).get("vadd", 0)) != self._vector_writes:
                chosen |= self._vector_sets  # the stream of changes does not tell which one
            self._vector_writes, self._suspects = vector_writes, set()
            for database, names in _in_batches(chosen):
                self._flow.acknowledge()
                self._suspects |= {(database, name) for name in self._differing(source, database, names, types)}

    def correct(self) -> None:
        """Copy the keys that still differ from the source to relay and target. Nobody may write to the source."""
        self.find_suspects(self._flow.changed)
        if not self._suspects:
            return
        relay = self._flow.control
        with self._source() as source:
            for database, name in self._suspects:
                _, expiry, value = source.ask_all([("SELECT", database), ("PEXPIRETIME", name), ("DUMP", name)])
                if value is not None:  # else it has expired just now
                    restore = restore_command(name, value, max(0, expiry), "REPLACE")
                    relay.ask_all([("SELECT", database), _read_only("no"), restore, _read_only("yes")])
        self._flow.copy_again(self._suspects)

    @contextmanager
    def _source(self) -> Iterator[BinaryConnection]:
        try:
            with binary_connection(self._server, self._login) as connection:
                yield connection
        except Refused as error:
            raise CheckFailed(
                f"hashes with expiring fields and vector sets have to be compared with {self._server} itself, which failed: "
                f"{error}. Allow this login to read all keys and to run scripts (~* +@read +@scripting)"
            ) from None

    def _differing(self, source: BinaryConnection, database: int, names: Sequence[bytes], types: set[bytes]) -> Iterator[bytes]:
        relay = self._flow.control
        kinds = dict(zip(names, _ask_each(relay, database, [("TYPE", name) for name in names]), strict=True))
        hashes = [name for name, kind in kinds.items() if kind == HASH and HASH in types]
        here, there = (_field_expiries(side, database, hashes) for side in (relay, source))
        yield from (name for name in hashes if here.get(name) != there.get(name))
        for name in (name for name, kind in kinds.items() if kind == VECTOR_SET):
            self._vector_sets.add((database, name))
            if len({DigestReader(side.ask, ()).read_keys({database: [name]}).all for side in (relay, source)}) > 1:
                yield name


def _read_only(value: str) -> tuple[str, ...]:
    return "CONFIG", "SET", "replica-read-only", value


def _field_expiries(server: BinaryConnection, database: int, names: Sequence[bytes]) -> dict[bytes, dict[bytes, int]]:
    """When each field of these hashes expires."""
    found = zip(names, _ask_each(server, database, [("HKEYS", name) for name in names]), strict=True)
    hashes = {name: fields for name, fields in found if fields}
    questions = [("HPEXPIRETIME", name, "FIELDS", len(fields), *fields) for name, fields in hashes.items()]
    times = zip(hashes, _ask_each(server, database, questions), strict=True)
    return {name: dict(zip(hashes[name], when, strict=True)) for name, when in times if when}


def _ask_each(server: BinaryConnection, database: int, commands: Sequence[tuple[Any, ...]]) -> list[Any]:
    """The replies; None for a key that has another type by now."""
    if not commands:
        return []
    server.ask("SELECT", database)
    for command in commands:
        server.send(*command)
    return [_next_reply(server) for _ in commands]


def _next_reply(server: BinaryConnection) -> Any:
    try:
        return server.receive()
    except Refused as error:
        if "WRONGTYPE" not in str(error):
            raise
        return None


def _scan(relay: BinaryConnection, types: Iterable[bytes]) -> Iterator[Key]:
    for database in databases_with_keys(server_fields(relay)):
        for kind in types:
            cursor = None
            while cursor != b"0":
                _, (cursor, names) = relay.ask_all([("SELECT", database), ("SCAN", cursor or 0, "COUNT", 10_000, "TYPE", kind)])
                yield from ((database, name) for name in names)


def _in_batches(keys: Iterable[Key]) -> Iterator[tuple[int, Sequence[bytes]]]:
    for database, names in by_database(keys).items():
        for start in range(0, len(names), BATCH):
            yield database, names[start : start + BATCH]
