"""Instances read and change rows of a database that is slow and sometimes down. Some ask for rows that do not exist.

Events:
    write  subject: row, value: its new version; readers may expect it from the end of this event on
    read   subject: row, value: the version that was returned, other: its source (SOURCES); fail: the database was down
    load   subject: row; one request to the database
    tell   subject: row; the cache could not be told of a change
    final  subject: row, value: its version in the cache at the end, other: its version in the database
"""

import contextlib
import json
import time
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any

import redis

from topologies.drills.workloads.judgement import (
    EXAMPLES,
    SECOND,
    Event,
    Facts,
    Finding,
    Interval,
    at,
    limit,
    measured,
    staleness,
    unknown,
)
from topologies.drills.workloads.player import Instance, Player
from topologies.drills.workloads.workload import Workload
from topologies.recipes.cache_aside import CacheAside, CachedRow, DatabaseUnavailable, Load
from topologies.recipes.request import Client
from topologies.util.plural import plural

ROWS, MISSING_ROWS = 6, 3
CLOCK_SKEW_SECONDS = (0.0, 1.5, -1.5)
"""How wrong the clocks of the instances are: by more than an entry lives."""
TTL_SECONDS, STALE_SECONDS, MISSING_TTL_SECONDS = 1.0, 1.0, 1.0
LOAD_SECONDS = 0.03
WRITE_ONE_IN, MISSING_ONE_IN = 50, 4
DOWN_CYCLE, DOWN_AT = 10, 9
"""Of every ten seconds, the database is down in the last one."""
SOURCES = ("cache", "stale", "database", "memory")

MAX_AGE_SECONDS = 3.0
"""The cache promises TTL_SECONDS + STALE_SECONDS; the rest is for a load that was under way."""
MAX_MISSING_LOADS = 4
"""How often per second the database may be asked for a row that it does not have."""
AFTER_FAULT_SECONDS = 2.0
"""Instances that could not reach Redis come back one after the other."""


class CachePlayer(Player):
    instances = 6
    steps_per_second = 15

    def cache(self, instance: Instance, load: Load) -> Any:
        skew = CLOCK_SKEW_SECONDS[instance.number % len(CLOCK_SKEW_SECONDS)]
        return CacheAside(
            instance.client, load, TTL_SECONDS, STALE_SECONDS, MISSING_TTL_SECONDS, prefix=self.prefix,
            clock=lambda: time.time() + skew,
        )  # fmt: skip

    def prepare(self, _client: Client) -> None:
        database = self.database()
        database.create()
        for row in self.tags[:ROWS]:
            database.write(row, "first")

    def start_instance(self, instance: Instance) -> Any:
        """A cache, and the database behind it, whose requests are recorded."""
        database = self.database()

        def load(row: str) -> tuple[int, str] | None:
            start = self.now()
            time.sleep(LOAD_SECONDS)
            if start // SECOND % DOWN_CYCLE >= DOWN_AT and not instance.stopped.is_set():
                instance.record("load", row, start, outcome="fail", error="origin-down")
                raise DatabaseUnavailable
            instance.record("load", row, start)
            return database.read(row)

        return self.cache(instance, load), database

    def step(self, instance: Instance) -> None:
        row = instance.random.choice(self.tags[:ROWS])
        if instance.chance(WRITE_ONE_IN):
            self.write(instance, row)
            return
        if instance.chance(MISSING_ONE_IN):
            row = instance.random.choice(self.tags[ROWS : ROWS + MISSING_ROWS])
        self.read(instance, row)

    def write(self, instance: Instance, row: str) -> None:
        cache, database = instance.state
        start = self.now()
        version = database.write(row, f"by {instance.name}")
        instance.record("write", row, start, version)
        start = self.now()
        try:
            cache.invalidate(row, version)
        except redis.RedisError as error:
            instance.record_error("tell", row, start, error)

    def read(self, instance: Instance, row: str, final_version: int | None = None) -> None:
        verb = "read" if final_version is None else "final"
        start = self.now()
        try:
            found = instance.state[0].get(row)
        except DatabaseUnavailable:
            instance.record(verb, row, start, outcome="fail", error="origin-down")
        else:
            other = SOURCES.index(found.source) if final_version is None else final_version
            instance.record(verb, row, start, found.version, other)

    def read_back(self, instance: Instance) -> None:
        """When every entry has expired, cache and database have to agree."""
        time.sleep(TTL_SECONDS + STALE_SECONDS)
        instance.stopped.set()
        instance.state = self.start_instance(instance)
        for row in self.tags[:ROWS]:
            version, _ = instance.state[1].read(row) or (0, "")
            self.read(instance, row, version)

    def clean_up(self, client: Client) -> int:
        self.database().drop()
        return super().clean_up(client)


def judge(facts: Facts) -> Finding:
    """How old was what readers got, how many loads of a row ran at once, and do cache and database agree at the end?"""
    reads, writes, finals = facts.acknowledged("read"), facts.of("write"), facts.of("final")
    existing = {event.subject for event in (*writes, *finals)}
    loads = [event for event in facts.of("load") if event.subject in existing]
    missing_loads = [e for e in facts.of("load") if e.subject not in existing and not _is_disturbed(facts, e.start)]
    ages = staleness(reads, writes)
    too_old = [(age, read) for age, read in ages if age > MAX_AGE_SECONDS + facts.stalled_seconds(read.start, MAX_AGE_SECONDS)]
    oldest = max((age for age, _ in ages), default=0.0)
    concurrent = concurrent_loads(loads)
    stampedes = [(moment, count) for moment, count in concurrent if count > 1 and not _is_disturbed(facts, moment)]
    most = max((count for moment, count in concurrent if not _is_disturbed(facts, moment)), default=0)
    most_in_fault = max((count for moment, count in concurrent if _is_disturbed(facts, moment)), default=0)
    wrong = [event for event in finals if event.outcome == "ok" and event.value != event.other]
    unread = sum(event.outcome != "ok" for event in finals)
    rates = load_rates(facts, loads, len(existing))
    sentence = (
        f"database loads per row and second: {', '.join(f'{rate:g} {when}' for when, rate in rates.items()) or 'none'}; "
        f"at most {most:,} at once for one row ({most_in_fault:,} in a fault); "
        f"{len(too_old):,} of {plural(len(reads), 'read')} older than {MAX_AGE_SECONDS:g} s, oldest {oldest:.2f} s; "
        f"{len(wrong):,} of {plural(len(finals), 'row')} wrong in the end"
    )
    if not reads:
        outcomes = [unknown("stale", "nothing could be read")]
    else:
        per_second = most_per_second(missing_loads)
        missing = f"up to {per_second} loads per second of a row that does not exist"
        text = f"{plural(len(too_old), 'read')} older than {MAX_AGE_SECONDS:g} s, oldest {oldest:.2f} s"
        outcomes = [
            limit("stale", 0, len(too_old), text),
            limit("loads at once", 1, most, f"up to {most} loads of one row at once, without a fault"),
            limit("loads of what is not there", MAX_MISSING_LOADS, per_second, missing, "/s"),
            measured("loads at once in a fault", most_in_fault, f"up to {most_in_fault} loads of one row at once in a fault"),
        ]
        if not writes:
            outcomes.append(unknown("changes", "no row was changed"))
        if unread or not finals:
            outcomes.append(unknown("agrees", f"{plural(unread or len(existing), 'row')} could not be read in the end"))
        else:
            outcomes.append(limit("agrees", 0, len(wrong), f"{plural(len(wrong), 'row')} of the cache wrong in the end"))
    details = [f"row {e.subject}: version {e.value} was {age:.2f} s old at {at(e.start)}" for age, e in too_old[:EXAMPLES]]
    details += [f"row {e.subject}: the cache has version {e.value}, the database {e.other}" for e in wrong[:EXAMPLES]]
    figures = {
        "reads": len(reads), "stale": len(too_old), "oldest_seconds": round(oldest, 3), "loads": len(loads),
        "loads_at_once": most, "loads_at_once_in_fault": most_in_fault, "wrong_in_the_end": len(wrong),
        **{f"loads_per_key_and_second_{when}": rate for when, rate in rates.items()},
    }  # fmt: skip
    bad = (*(read.start for _, read in too_old), *(moment for moment, _ in stampedes))
    return Finding(sentence, tuple(outcomes), figures, tuple(details), bad)


def _is_disturbed(facts: Facts, moment: int) -> bool:
    return facts.near_disturbance(moment, AFTER_FAULT_SECONDS)


def concurrent_loads(loads: Sequence[Event]) -> list[tuple[int, int]]:
    """The moment at which each load began, and how many loads of that row ran then."""
    found = []
    running: dict[str, list[int]] = defaultdict(list)
    for load in sorted(loads, key=lambda load: load.start):
        ends = running[load.subject] = [*(end for end in running[load.subject] if end > load.start), load.end]
        found.append((load.start, len(ends)))
    return found


def most_per_second(loads: Sequence[Event]) -> int:
    """The most loads of one row that began within a second."""
    starts_by_row: dict[str, list[int]] = defaultdict(list)
    for load in sorted(loads, key=lambda load: load.start):
        starts_by_row[load.subject].append(load.start)
    counts = [
        position - bisect_left(starts, start - SECOND) + 1
        for starts in starts_by_row.values()
        for position, start in enumerate(starts)
    ]
    return max(counts, default=0)


def load_rates(facts: Facts, loads: Sequence[Event], rows: int) -> Mapping[str, float]:
    """Loads per row and second before, during and after the fault."""
    if not facts.events or not rows:
        return {}
    first, last = facts.events[0].start, facts.stopped
    begin = min((begin for begin, _ in facts.faults), default=last)
    end = max((end for _, end in facts.faults), default=last)
    spans: dict[str, Interval] = {"before": (first, begin), "during": (begin, end), "after": (end, last)}
    return {
        when: round(sum(low <= load.start < high for load in loads) / rows / ((high - low) / SECOND), 2)
        for when, (low, high) in spans.items()
        if high - low > SECOND / 2
    }


class NaiveCache:
    """GET, on a miss load and SET.

    Everybody loads at once when a key is missing, an entry without expiry stays wrong for ever, and rows that do not exist always
    reach the database.
    """

    def __init__(self, client: Client, load: Load, prefix: str) -> None:
        self._client = client
        self._load = load
        self._prefix = prefix

    def get(self, key: str) -> CachedRow:
        reply: Any = None
        with contextlib.suppress(redis.RedisError):
            reply = self._client.get(f"{self._prefix}:{{{key}}}")
        if reply is not None:
            version, value = json.loads(reply)
            return CachedRow(version, value, "cache")
        row = self._load(key)
        if row is None:
            return CachedRow(0, None, "database")
        self._store(key, *row)
        return CachedRow(*row, "database")

    def invalidate(self, key: str, version: int) -> None:
        self._store(key, version, "changed")

    def _store(self, key: str, version: int, value: str) -> None:
        with contextlib.suppress(redis.RedisError):  # "it is only a cache"
            self._client.set(f"{self._prefix}:{{{key}}}", json.dumps([version, value]))


class NaiveCachePlayer(CachePlayer):
    def cache(self, instance: Instance, load: Load) -> Any:
        return NaiveCache(instance.client, load, self.prefix)


WORKLOADS = (
    Workload("cache-aside", "Cache-aside in front of a database", CachePlayer, judge),
    Workload(
        "cache-aside-careless", "Cache without expiry, versions and single-flight", NaiveCachePlayer, judge,
        naive_version_of="cache-aside",
    ),
)  # fmt: skip
