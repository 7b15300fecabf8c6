"""Reads the digest of one server in small calls of the script digest.lua.

Each call ends after `CALL_MS`, so that clients hardly wait. The memory that this needs does not grow with the data.
"""

import hashlib
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from topologies.data.digest import (
    HEX_DIGITS,
    RECORD_LENGTH,
    Digest,
    Part,
    add_by_letter,
    end_of,
    frame,
    hash_number,
    holds_fields,
    key_hash,
    key_head,
    keys_in,
    letter_of,
    sum_records,
)
from topologies.data.pipeline import Pipeline
from topologies.data.short_strings import scan_steps
from topologies.servers.replies import databases_with_keys, info_fields
from topologies.servers.server_connection import Refused
from topologies.spec.modules.known import READ_BY, READ_TYPES, VALUE_READERS, loaded_modules

SCRIPT = VALUE_READERS + (Path(__file__).parent / "digest.lua").read_bytes()
_SHA = hashlib.sha1(SCRIPT, usedforsecurity=False).hexdigest()

Ask = Callable[..., Any]
"""Sends one command, and returns the reply in bytes, integers and lists. Raises Refused with the server's error."""

CALL_MS = 1
"""Processor time of the server for one call, during which its clients wait. A single element is always read as a whole."""
UNSHARED_CALL_MS = 100
"""For a server that has no clients."""
_FETCHING = threading.Semaphore(3)
"""Readers that fetch strings share the one CPU of Python's interpreter. For further ones, their server's script is faster."""
LARGE_PART_BYTES = 131_072
MOST_ELEMENTS = 500
CHUNKS_PER_CALL = 4
VECTORS_PER_CALL = 100
KEYS_PER_CALL = 1000
LAST_INDEX = 2**64 - 2
"""Of an array."""
TRIES = 3
"""Readings of a database or of a large key that returned elements twice, before the last one counts as it is."""
GONE = ("no such key", "WRONGTYPE")
"""Errors of commands on a key that expired, or was replaced, after the scan had found it."""

Watch = Callable[[int], None]
"""Called with the number of keys that were read since the last call. An error that it raises ends the reading."""


REMOVALS = ("expired_keys", "evicted_keys", "expired_subkeys", "expired_fields")
"""What INFO counts when data goes by itself. Redis and Valkey have different names for fields of hashes."""


@dataclass(frozen=True)
class Counters:
    """Counters of a server that show whether its data changed."""

    dirty: int
    removed: int
    run: str

    @classmethod
    def of(cls, info: dict[str, str]) -> "Counters":
        changes, saved = int(info.get("rdb_changes_since_last_save", 0)), info.get("rdb_last_save_time", "")
        removed = sum(int(info.get(name, 0)) for name in REMOVALS)
        return cls(changes, removed, f"{info.get('run_id')}/{saved}")

    def changes_until(self, later: "Counters") -> int:
        """The number of changes; at least 1 after a restart, or after a save, which resets the counter."""
        removed = max(0, later.removed - self.removed)
        return removed + (later.dirty - self.dirty if self.run == later.run else max(1, later.dirty))


@dataclass
class _Body:
    """What was read of a large key: the number of its elements, and the sum over them. Of a hash also the fields that expire,
    by part, when the last of them does, and whether there are `lasting` ones."""

    total: int = 0
    found: int = 0
    fields: dict[str, Part] = field(default_factory=dict)
    lasting: bool = False
    longest_ms: int = -1


@dataclass
class _Keys:
    """What was read of some keys; the fields are those of `Digest`."""

    parts: dict[str, Part] = field(default_factory=dict)
    dumps: dict[str, Part] = field(default_factory=dict)
    opaque: int = 0
    answers: dict[str, Part] = field(default_factory=dict)

    def add(self, other: "_Keys") -> None:
        self.parts, self.dumps = add_by_letter(self.parts, other.parts), add_by_letter(self.dumps, other.dumps)
        self.answers = add_by_letter(self.answers, other.answers)
        self.opaque += other.opaque

    def add_opaque(self, letter: str, value: int, is_read: bool) -> None:
        """`value` is what the key's value adds to its hash."""
        self.dumps[letter] = self.dumps.get(letter, Part()) + Part(0, value)
        self.opaque += 1
        if is_read:
            self.answers[letter] = self.answers.get(letter, Part()) + Part(1, value)


class DigestReader:
    """Reads the digest of one server through `ask`, whose connection nobody else may use meanwhile.

    The connection may be in any database, and is left in database 0. With its `pipeline`, `read` fetches short strings and
    hashes them here: that is faster for a server without clients that is on this machine.
    """

    def __init__(
        self, ask: Ask, boundaries_ms: tuple[int, ...], watch: Watch = lambda _: None, call_ms: int = CALL_MS,
        pipeline: Pipeline | None = None,
    ) -> None:  # fmt: skip
        self._ask = ask
        self._pipeline = pipeline
        self._call_ms = call_ms
        self._boundaries_ms = boundaries_ms
        self._watch = watch
        self._database = 0
        self._fields_expire = False
        self._unsettled = 0
        self._has_unowned = False
        self.longest_seconds = 0.0
        """The longest call, as measured here."""
        self.longest_processor_seconds: float | None = None
        """The most CPU time of the server for one call; None before Redis 7.4, where scripts cannot measure it."""

    def read(self) -> Digest:
        """Read everything once. What changes meanwhile is counted, and never keeps this from ending. Raises Refused,
        Unreachable."""
        self._fields_expire = bool(_present(self._ask("COMMAND", "INFO", "HPEXPIRETIME")))
        with suppress(Refused):  # before Redis 7.2. Else every key looks recently used, and a full cache evicts the wrong ones
            self._ask("CLIENT", "NO-TOUCH", "ON")
        before, began = self._info(), self._now_ms()
        keys = _Keys()
        for database in databases_with_keys(before):
            keys.add(self._read_database(database))
        digest = self._finish(keys, began)
        return replace(digest, changes=Counters.of(before).changes_until(Counters.of(self._info())) + self._unsettled)

    def read_keys(self, keys: Mapping[int, Sequence[bytes]]) -> Digest:
        """The digest of some keys, by database, and of the function libraries. Missing keys add nothing."""
        self._fields_expire = bool(_present(self._ask("COMMAND", "INFO", "HPEXPIRETIME")))
        began, read = self._now_ms(), _Keys()
        for number, names in keys.items():
            self._select(number)
            self._add_named(names, read)
        return self._finish(read, began)

    def _finish(self, keys: _Keys, began_ms: int) -> Digest:
        self._select(0)
        versions = loaded_modules(self._ask) if keys.answers else {}
        return Digest(
            boundaries_ms=self._boundaries_ms,
            parts=keys.parts,
            libraries=frozenset(self._libraries()),
            opaque=keys.opaque,
            began_ms=began_ms,
            ended_ms=self._now_ms(),
            dumps=keys.dumps,
            has_unowned=self._has_unowned,
            answers=keys.answers,
            modules=frozenset(f"{name} {version}" for name, version in versions.items() if name in READ_BY),
        )

    # ---- the server -------------------------------------------------------------------------------------------------

    def _select(self, database: int) -> None:
        self._ask("SELECT", database)
        self._database = database

    def _info(self) -> dict[str, str]:
        answer: bytes = self._ask("INFO")
        return info_fields(answer.decode(errors="replace"))

    def _now_ms(self) -> int:
        seconds, micros = self._ask("TIME")
        return int(seconds) * 1000 + int(micros) // 1000

    def _libraries(self) -> Iterator[str]:
        for flat in self._ask("FUNCTION", "LIST", "WITHCODE"):
            library = {bytes(flat[i]): flat[i + 1] for i in range(0, len(flat), 2)}
            text = frame(library[b"library_name"]) + frame(library[b"engine"]) + frame(library[b"library_code"])
            yield hashlib.sha1(text, usedforsecurity=False).hexdigest()

    def _run(self, mode: str, *arguments: object) -> Any:
        """Run the script; returns its reply without the last two values, which are noted."""
        boundaries = " ".join(map(str, self._boundaries_ms))
        words = (mode, self._database, int(self._fields_expire), self._call_ms, boundaries, *arguments)
        began = time.perf_counter()
        try:
            reply = self._ask("EVALSHA_RO", _SHA, 0, *words)
        except Refused as error:
            if "No matching script" not in str(error):
                raise
            reply = self._ask("EVAL_RO", SCRIPT, 0, *words)
        seconds = time.perf_counter() - began
        self.longest_seconds = max(self.longest_seconds, seconds)
        *answer, has_unowned, microseconds = reply
        self._has_unowned |= bool(has_unowned)
        if microseconds >= 0:
            self.longest_processor_seconds = max(self.longest_processor_seconds or 0.0, microseconds / 1e6)
        return answer

    # ---- keys -------------------------------------------------------------------------------------------------------

    def _read_database(self, number: int) -> _Keys:
        self._select(number)
        return self._read_each_once(lambda: int(self._ask("DBSIZE")), self._scan)

    def _read_each_once[T](self, size: Callable[[], int], read: Callable[[], tuple[T, int]]) -> T:
        """What `read` returns, together with the number of elements that it found.

        SCAN and its like return every element at least once, and some twice when their table shrinks meanwhile. More elements
        than there are therefore means: read again. Fewer is normal, because HLEN counts fields that have expired already.
        """
        for _ in range(TRIES):
            before = size()
            value, found = read()
            if found <= max(before, size()):
                return value
        self._unsettled += 1
        return value

    def _scan(self) -> tuple[_Keys, int]:
        """All keys of the database, and their number."""
        if self._pipeline is not None and _FETCHING.acquire(blocking=False):
            try:
                return self._scan_fetching(self._pipeline)
            finally:
                _FETCHING.release()
        cursor, keys = b"0", _Keys()
        while True:
            cursor, *found = self._run("scan", cursor)
            self._add_found(found, keys)
            if cursor == b"0":
                return keys, keys_in(keys.parts)

    def _scan_fetching(self, pipeline: Pipeline) -> tuple[_Keys, int]:
        keys = _Keys()
        for step in scan_steps(pipeline, self._database, self._boundaries_ms):
            keys.add(_Keys(step.parts))
            self._watch(keys_in(step.parts))
            self._add_named(step.other_keys, keys)
        return keys, keys_in(keys.parts)

    def _add_named(self, names: Sequence[bytes], keys: _Keys) -> None:
        for start in range(0, len(names), KEYS_PER_CALL):
            _, *found = self._run("keys", *names[start : start + KEYS_PER_CALL])
            self._add_found(found, keys)

    def _add_found(self, found: list[Any], keys: _Keys) -> None:
        """Add what a call has found, and read the keys that it left over."""
        while True:
            records, left_over, large, opaque = found
            sum_records(records.decode(), keys.parts)
            for whole, head, is_read in opaque:
                keys.add_opaque(whole[HEX_DIGITS:].decode(), int(whole[:HEX_DIGITS], 16) - int(head[:HEX_DIGITS], 16), is_read)
            for key, kind, expiry in large:
                self._add_large(key, kind, int(float(expiry)), keys)
            letters = records[HEX_DIGITS::RECORD_LENGTH].decode()
            self._watch(sum(not holds_fields(letter) for letter in letters) + len(large))
            if not left_over:
                return
            _, *found = self._run("keys", *left_over)

    # ---- large keys -------------------------------------------------------------------------------------------------

    def _add_large(self, key: bytes, kind: bytes, expiry_ms: int, keys: _Keys) -> None:
        try:
            body = self._body(key, kind.decode())
        except Refused as error:
            if any(reason in str(error) for reason in GONE):
                return
            raise
        if kind in (b"hash", b"array") and not body.found:
            return  # it has expired, or all of its fields have
        own = letter_of(end_of(expiry_ms, body.lasting, body.longest_ms), self._boundaries_ms)
        value = Part(1, key_hash(self._database, key, kind, expiry_ms, body.total))
        for letter, part in [(own, value), *body.fields.items()]:
            keys.parts[letter] = keys.parts.get(letter, Part()) + part
        if kind in READ_TYPES:
            keys.add_opaque(own, value.total - hash_number(key_head(self._database, key, kind, expiry_ms)), is_read=True)

    def _body(self, key: bytes, kind: str) -> _Body:
        """What a large key holds."""
        if kind == "string":
            return self._read_parts(key, kind, b"0", CHUNKS_PER_CALL)
        if kind.encode() in READ_TYPES:
            return self._read_parts(key, "module", b"", 0)
        if kind == "vectorset":
            return self._vectors(key)
        if kind == "array":
            return self._array(key)
        count = self._elements_per_call(key, self._ask(LENGTHS[kind], key))

        def read() -> tuple[_Body, int]:
            body = self._read_parts(key, kind, b"0" if kind != "stream" else b"", count)
            return body, body.found

        body = self._read_each_once(lambda: int(self._ask(LENGTHS[kind], key)), read)
        if kind == "stream":
            body.total += self._read_parts(key, "state", b"", 1).total
            for group in self._ask("XINFO", "GROUPS", key):
                body.total += self._read_parts(key, "pending", b"", 100, group[1]).total
        return body

    def _elements_per_call(self, key: bytes, length: int) -> int:
        size = self._ask("MEMORY", "USAGE", key, "SAMPLES", 20) or 0
        return max(1, min(MOST_ELEMENTS, LARGE_PART_BYTES * max(1, length) // max(1, size)))

    def _array(self, key: bytes) -> _Body:
        """Hashed here, because the numbers of scripts cannot hold every index."""
        count, following = self._elements_per_call(key, self._ask("ARCOUNT", key)), self._ask("ARNEXT", key)
        body, start = _Body(hash_number(b"n" + frame(b"%d" % int(-1 if following is None else following)))), 0
        while start <= LAST_INDEX and (found := self._ask("ARSCAN", key, start, LAST_INDEX, "LIMIT", count)):
            self._watch(0)
            body.total += sum(hash_number(frame(b"%d" % int(index)) + frame(value)) for index, value in found)
            body.found += len(found)
            start = int(found[-1][0]) + 1
        return body

    def _vectors(self, key: bytes) -> _Body:
        """A vector set has no cursor, so all its names are listed first."""

        body, names = _Body(), self._ask("VRANDMEMBER", key, self._ask("VCARD", key))
        for start in range(0, len(names), VECTORS_PER_CALL):
            body.total += self._read_parts(key, "vectorset", b"", 0, *names[start : start + VECTORS_PER_CALL]).total
        return body

    def _read_parts(self, key: bytes, kind: str, position: bytes, count: int, *more: bytes) -> _Body:
        body = _Body()
        while True:
            position, part, number, fields, lasting, longest = self._run("part", kind, key, position, count, *more)
            self._watch(0)
            body.total += int(part, 16)
            body.found += number
            sum_records(fields.decode(), body.fields)
            body.lasting = body.lasting or bool(lasting)
            body.longest_ms = max(body.longest_ms, int(longest))
            if not position:
                return body


LENGTHS = {"list": "LLEN", "set": "SCARD", "zset": "ZCARD", "hash": "HLEN", "stream": "XLEN"}


def _present(reply: Any) -> bool:
    """Whether a reply of COMMAND INFO says that the command exists."""
    return bool(reply) and bool(reply[0])
