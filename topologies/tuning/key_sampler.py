"""Looks at keys of a running node while its clients hardly notice: one small request at a time, then a pause.

The node works for at most `MOST_OF_ITS_TIME`: after a request that took a millisecond of work, the sampler waits for 99.
"""

import heapq
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any, NamedTuple

from topologies.servers.application_use import command_totals
from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.replies import info_fields, keys_by_database
from topologies.servers.server_connection import Refused, worked
from topologies.tuning.samples import Elements, KeySample, ShardKeys
from topologies.util.byte_sizes import parse_bytes

MOST_OF_ITS_TIME = 0.008
"""Less than the 1 % that is promised: on a busy machine, calls take longer than when they were measured."""
REQUEST_SECONDS = 0.001
"""Requests grow until an answer takes this long; meanwhile the node serves nobody else."""
EXCHANGE_SECONDS = 1e-6
"""Work for a command besides running it: reading the request and writing the reply."""
UNKNOWN_SECONDS = 2e-5
"""Work for a command that was not measured yet."""
FIRST_UPDATES, UPDATED_EVERY = 5, 20
FEWEST_KEYS, MOST_KEYS = 10, 500
"""Keys per request."""
RANDOM_KEYS = 2500
"""A share of all keys is then known to 2 percentage points. With fewer keys than that, all are read."""
RANDOM_PART = 0.5
"""Part of the time for random keys; the rest is for the search for large and frequent ones."""
MEASURED_COLLECTIONS = 400
LARGEST_MEASURED_BYTES = 64 * 1024
SEEN_ELEMENTS = 32
KEPT = 10
"""Number of largest and of most frequent keys that are kept."""
LAST_PART = 0.15
"""Part of the time at the end for all about the largest and the most frequent keys."""

COLLECTIONS: Mapping[str, Callable[[bytes], tuple[RawCommand, RawCommand]]] = {
    "hash": lambda name: (("HLEN", name), ("HRANDFIELD", name, SEEN_ELEMENTS, "WITHVALUES")),
    "set": lambda name: (("SCARD", name), ("SRANDMEMBER", name, SEEN_ELEMENTS)),
    "zset": lambda name: (("ZCARD", name), ("ZRANDMEMBER", name, SEEN_ELEMENTS)),
}
"""How to ask for the length of a collection and some of its elements."""
KEY_SIZES = {
    "strings_sizes": "string", "lists_items": "list", "sets_items": "set", "zsets_items": "zset", "hashes_items": "hash",
}  # fmt: skip
"""Distributions that the server keeps of its keys, by type."""
GENERAL_ENCODINGS = ("hashtable", "skiplist")
"""Encodings for collections of any size, which need several times the memory of the compact ones."""


class _TimeIsOver(Exception):
    """The sampler has used the time for what it does, or the program ends."""


class _Reading(NamedTuple):
    """Size and access counter of a key."""

    database: int
    name: bytes
    size_bytes: int
    frequency: int


_Readings = dict[tuple[int, bytes], _Reading]


class _Work:
    """How long a node works for the sampler, by the server's own figures.

    The time until an answer says little: on a busy machine, most of it passes while neither the node nor this program runs.
    """

    def __init__(self) -> None:
        self._requests = 0
        self._totals: Mapping[str, tuple[int, int]] = {}
        self._each: dict[str, float] = {}
        """Seconds for one call of each command, in the period in which it was fastest: in others, the node was interrupted."""

    def update(self, link: KeyLink) -> None:
        """Read now and then what calls have taken since the last time."""
        self._requests += 1
        if self._requests > FIRST_UPDATES and self._requests % UPDATED_EVERY:
            return
        answer: Any = link.ask("INFO", "commandstats")
        totals = dict(command_totals(info_fields(answer.decode())))
        for name, (calls, microseconds) in totals.items():
            earlier = self._totals.get(name, (0, 0))
            if self._totals and calls > earlier[0]:
                each = (microseconds - earlier[1]) / (calls - earlier[0]) / 1e6
                self._each[name] = min(each, self._each.get(name, each))
        self._totals = totals

    def seconds(self, commands: Sequence[RawCommand], took: float) -> float:
        """The work for a request that was answered after `took` seconds, which is the most that it can be."""
        return min(took, sum(self._each.get(_name(command), UNKNOWN_SECONDS) + EXCHANGE_SECONDS for command in commands))


class KeySampler:
    """Samples the keys of one node for `seconds`. `stopped` ends it at once."""

    def __init__(self, link: KeyLink, shard: int, seconds: float, stopped: threading.Event) -> None:
        self._link = link
        self._shard = shard
        self._started = time.monotonic()
        self._seconds = seconds
        self._until = self._started + seconds
        self._stopped = stopped
        self._batch = FEWEST_KEYS
        self._cursors: dict[int, bytes | None] = {}
        """Where the scan of each database goes on; None at its end."""
        self._longest: Mapping[str, int] | None = None
        self._counts_accesses = False
        self._is_cluster = False
        self._work = _Work()
        self._measured = 0
        self._busy_seconds = 0.0
        self.asked: Counter[str] = Counter()
        """How often each command was sent, so that it does not count as load of the stack."""

    def run(self) -> ShardKeys:
        """The sample: whatever was read when the time was over."""
        keys = self._prepare()
        total = sum(keys.values())
        sampled: list[KeySample] = []
        readings: _Readings = {}
        with self._for_part(RANDOM_PART if total > RANDOM_KEYS else 1 - LAST_PART):
            for database, count in keys.items():
                wanted = count if total <= RANDOM_KEYS else max(FEWEST_KEYS, RANDOM_KEYS * count // total)
                for names in self._random(database, count, wanted):
                    sampled += self._details(database, names, readings)
        if total > RANDOM_KEYS:
            with self._for_part(1 - LAST_PART):
                for database in keys:
                    for names in self._scan(database):
                        self._read_sizes(database, names, readings)
        largest: list[KeySample] = []
        frequent: list[KeySample] = []
        with self._for_part(1.0):
            largest = self._describe(heapq.nlargest(KEPT, readings.values(), key=lambda one: one.size_bytes))
            if self._counts_accesses:
                frequent = self._describe(heapq.nlargest(KEPT, readings.values(), key=lambda one: one.frequency))
        return ShardKeys(
            shard=self._shard,
            node=self._link.node.name,
            keys=total,
            sampled=tuple({(key.database, key.name): key for key in sampled}.values()),  # SCAN and RANDOMKEY repeat some
            is_complete=total <= RANDOM_KEYS and all(self._cursors.get(database, b"0") is None for database in keys),
            searched=len(readings),
            largest=tuple(largest),
            frequent=tuple(frequent),
            frequencies=Counter(one.frequency for one in readings.values()) if self._counts_accesses else {},
            longest=self._longest,
            busy_seconds=self._busy_seconds,
        )

    def _prepare(self) -> dict[int, int]:
        """Make the connection fit for reading; returns the number of keys by database."""
        answer: Any = self._link.ask("INFO", "keyspace", "memory", "cluster", "keysizes")
        fields = info_fields(answer.decode())
        self._longest = longest_by_type(fields)
        self._counts_accesses = fields.get("maxmemory_policy", "").endswith("lfu")
        self._is_cluster = fields.get("cluster_enabled") == "1"
        # Redis before 7.2 does not know the second one. The first is for replicas of a cluster, and refused elsewhere.
        self._link.raw([("READONLY",), ("CLIENT", "NO-TOUCH", "ON")])
        return keys_by_database(fields)

    @contextmanager
    def _for_part(self, part: float) -> Iterator[None]:
        """Does something until this part of the time is over; then the rest of it is left out."""
        self._until = self._started + self._seconds * part
        with suppress(_TimeIsOver):
            yield

    def _ask(self, commands: Sequence[RawCommand], database: int, keys: int = 0) -> list[Any]:
        """Send commands at once, then pause. Adapts the number of `keys` per request to the time that the answer took."""
        if time.monotonic() >= self._until:
            raise _TimeIsOver
        began = time.perf_counter()
        replies = self._link.raw(list(commands), database)
        took = self._work.seconds(commands, time.perf_counter() - began)
        self._work.update(self._link)
        self._busy_seconds += took
        self.asked.update(_name(command) for command in commands)
        if keys >= self._batch:
            self._batch = round(min(MOST_KEYS, max(FEWEST_KEYS, self._batch * min(2.0, REQUEST_SECONDS / took))))
        if self._stopped.wait(took * (1 / MOST_OF_ITS_TIME - 1)):
            raise _TimeIsOver
        return replies

    def _scan(self, database: int) -> Iterator[list[bytes]]:
        """The keys of a database from where an earlier scan of it ended."""
        while (cursor := self._cursors.get(database, b"0")) is not None:
            (reply,) = self._ask([("SCAN", cursor, "COUNT", self._batch)], database)
            following, names = worked(reply)
            self._cursors[database] = None if following == b"0" else following
            yield list(dict.fromkeys(names))

    def _random(self, database: int, present: int, wanted: int) -> Iterator[list[bytes]]:
        """About `wanted` random keys of a database that has `present` ones; all when it has no more.

        SCAN follows the hashes of the names, so its first keys are random ones. Only a cluster lists its keys slot by slot: there
        RANDOMKEY has to find them, which takes several times as long.
        """
        if self._is_cluster and wanted < present:
            for start in range(0, wanted, self._batch):
                replies = self._ask([("RANDOMKEY",)] * min(self._batch, wanted - start), database)
                yield [name for name in replies if isinstance(name, bytes)]
            return
        found = 0
        for names in self._scan(database):
            yield names
            found += len(names)
            if found >= wanted and wanted < present:
                return

    def _read_sizes(self, database: int, names: Sequence[bytes], readings: _Readings) -> None:
        """Add size and access counter of those keys that still exist."""
        if not names:
            return
        questions = [self._questions(name)[: 2 if self._counts_accesses else 1] for name in names]
        replies = self._ask([one for several in questions for one in several], database, len(names))
        width = 2 if self._counts_accesses else 1
        for number, name in enumerate(names):
            size, *frequency = replies[number * width : (number + 1) * width]
            if isinstance(size, int):
                readings[database, name] = _Reading(database, name, size, _number(frequency[0]) if frequency else 0)

    def _questions(self, name: bytes) -> list[RawCommand]:
        frequency: list[RawCommand] = [("OBJECT", "FREQ", name)] if self._counts_accesses else []
        return [("MEMORY", "USAGE", name), *frequency, ("TYPE", name), ("OBJECT", "ENCODING", name), ("PTTL", name)]

    def _details(self, database: int, names: Sequence[bytes], readings: _Readings | None = None) -> list[KeySample]:
        """All about keys that still exist; `readings` gets their sizes and access counters."""
        if not names:
            return []
        questions = [self._questions(name) for name in names]
        replies = self._ask([one for several in questions for one in several], database, len(names))
        width, found = len(questions[0]), []
        for number, name in enumerate(names):
            size, *frequency, kind, encoding, expiry = replies[number * width : (number + 1) * width]
            if not isinstance(size, int) or isinstance(encoding, Refused) or encoding is None:
                continue  # expired, evicted or deleted meanwhile
            counter = _number(frequency[0]) if frequency else None
            found.append(KeySample(database, name, kind.decode(), encoding.decode(), size, expiry >= 0, counter))
            if readings is not None:
                readings[database, name] = _Reading(database, name, size, counter or 0)
        return self._with_elements(database, found)

    def _with_elements(self, database: int, keys: list[KeySample]) -> list[KeySample]:
        """The same keys; small collections in an encoding for large ones with what their elements are like."""
        measured = [key for key in keys if key.encoding in GENERAL_ENCODINGS and key.size_bytes <= LARGEST_MEASURED_BYTES]
        measured = [key for key in measured if key.type in COLLECTIONS][: max(0, MEASURED_COLLECTIONS - self._measured)]
        if not measured:
            return keys
        self._measured += len(measured)
        commands = [command for key in measured for command in COLLECTIONS[key.type](key.name)]
        replies = self._ask(commands, database)
        elements = {
            key.name: elements_of(key.type, replies[2 * number], replies[2 * number + 1]) for number, key in enumerate(measured)
        }
        return [replace(key, elements=elements.get(key.name)) for key in keys]

    def _describe(self, found: Sequence[_Reading]) -> list[KeySample]:
        return [key for one in found for key in self._details(one.database, [one.name])]


def elements_of(kind: str, count: Any, seen: Any) -> Elements | None:
    """What the elements of a collection are like, from its length and some of them; None when it has changed meanwhile."""
    if not isinstance(count, int) or not isinstance(seen, list) or not seen:
        return None
    sizes = [len(part) for part in seen]
    per_element = 2 if kind == "hash" else 1
    return Elements(count, sum(sizes) / len(sizes) * per_element, max(sizes))


def longest_by_type(fields: Mapping[str, str]) -> dict[str, int] | None:
    """From `INFO keysizes` of Redis 8, which counts keys by powers of two: `db0_distrib_hashes_items:16=700,1K=2`."""
    found: dict[str, int] = {}
    for name, counts in fields.items():
        kind = KEY_SIZES.get(name.partition("_distrib_")[2])
        if kind:
            last = parse_bytes(counts.rpartition(",")[2].partition("=")[0] + "b")
            found[kind] = max(found.get(kind, 0), int(str(last)))
    return found or None


def _number(reply: Any) -> int:
    return reply if isinstance(reply, int) else 0


def _name(command: RawCommand) -> str:
    """A command as the server's statistics call it."""
    words = [str(word).lower() for word in command[:2]]
    return "|".join(words) if words[0] in ("client", "memory", "object") else words[0]
