"""One owner changes some hot keys in turn; each other instance reads one of them all the time, mostly from its own memory.

A reader whose key has just changed sends a request, and the failure of that request empties its cache. Because the keys change
in turn, some reader has its value in memory whenever a fault begins.

Events:
    set   subject: key, value: its version; readers may expect it from the end of this event on
    read  subject: key, value: the version that was returned, other: REQUESTED or FROM_MEMORY
"""

import math
import time
from typing import TYPE_CHECKING, Any

import redis

from topologies.drills.workloads.judgement import EXAMPLES, SECOND, Event, Facts, Finding, at, limit, staleness, unknown
from topologies.drills.workloads.player import Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.client_side_cache import CachingSentinelPool, ExpiringCache, HotKeys
from topologies.util.plural import plural

if TYPE_CHECKING:
    from topologies.stack.inventory import Inventory

REQUESTED, FROM_MEMORY = 0, 1
KEYS = 3
MAX_AGE_SECONDS = 1.0
CHANGE_SECONDS = 1.0

LATE_SECONDS = MAX_AGE_SECONDS + 0.2
SEEN_SECONDS = 0.5
"""Without a fault, Redis reports a change within this time."""
MAX_REQUESTED = 0.8
"""The share of reads that may need a request. Changes and expiry cause far fewer."""
AFTER_FAULT_SECONDS = 1.5
OLDEST_REDIS = (7, 4)


class HotKeysPlayer(Player):
    cut_off_instances = 0
    steps_per_second = 20
    max_age_seconds = MAX_AGE_SECONDS

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.version = 0
        self.changed_at = 0.0

    def start_instance(self, _instance: Instance) -> Any:
        """Create a client with a cache of its own."""
        memory = ExpiringCache(self.max_age_seconds)
        has_sentinel_pool = self.settings.client.discovery in ("sentinel", "direct")
        options: dict[str, Any] = {"connection_pool_class": CachingSentinelPool} if has_sentinel_pool else {}
        return memory, HotKeys(self.connect(protocol=3, cache=memory, **options), memory, self.prefix)

    def step(self, instance: Instance) -> None:
        if instance.number == 0:
            self.change(instance)
            return
        memory, hot_keys = instance.state
        key = self._key(instance.number)
        misses, start = memory.misses, self.now()
        try:
            value = hot_keys.get(key)
        except redis.RedisError as error:
            instance.record_error("read", key, start, error)
            return
        instance.record("read", key, start, int(value or 0), REQUESTED if memory.misses > misses else FROM_MEMORY)

    def change(self, instance: Instance) -> None:
        """Write a new version. Every attempt raises the number, so a version that a failover has lost is soon replaced."""
        if time.monotonic() - self.changed_at < CHANGE_SECONDS / KEYS:
            return
        self.version, self.changed_at = self.version + 1, time.monotonic()
        key, start = self._key(self.version), self.now()
        try:
            instance.state[1].set(key, self.version)
        except redis.RedisError as error:
            instance.record_error("set", key, start, error, self.version)
        else:
            instance.record("set", key, start, self.version)

    def _key(self, number: int) -> str:
        return self.tags[number % KEYS]


def judge(facts: Facts) -> Finding:
    """Judge for how long instances served outdated values from memory, and how many requests the cache saved."""
    reads = facts.acknowledged("read")
    ages = memory_staleness(facts)
    late = [(age, e) for age, e in ages if age > LATE_SECONDS + facts.stalled_seconds(e.start, LATE_SECONDS)]
    undisturbed = [(age, event) for age, event in ages if not facts.near_disturbance(event.start, AFTER_FAULT_SECONDS)]
    unseen = [(age, event) for age, event in undisturbed if age > SEEN_SECONDS]
    oldest, oldest_undisturbed = (max((age for age, _ in some), default=0.0) for some in (ages, undisturbed))
    saved = len(ages) / len(reads) if reads else 0.0
    sentence = (
        f"{saved:.0%} of {plural(len(reads), 'read')} without a request; a change seen after at most {oldest_undisturbed:.2f} s, "
        f"{oldest:.2f} s in a fault; {len(late):,} answers older than {LATE_SECONDS:g} s"
    )
    if not reads or not facts.acknowledged("set"):
        outcomes = [unknown("late", "nothing was read, or nothing was ever changed")]
    else:
        text = f"{plural(len(late), 'answer')} from memory older than {LATE_SECONDS:g} s, oldest {oldest:.2f} s"
        outcomes = [
            limit("late", 0, len(late), text),
            limit("unseen", 0, len(unseen), f"a change seen after {oldest_undisturbed:.2f} s without a fault"),
            limit("requests", MAX_REQUESTED, round(1 - saved, 3), f"{1 - saved:.0%} of the reads needed a request"),
        ]
    details = tuple(
        f"key {event.subject}: instance {event.actor} returned version {event.value} at {at(event.start)}, {age:.2f} s too late"
        for age, event in (late + unseen)[:EXAMPLES]
    )
    figures = {
        "reads": len(reads), "spared_share": round(saved, 3), "late": len(late), "latest_seconds": round(oldest, 3),
        "latest_seconds_without_fault": round(oldest_undisturbed, 3),
    }  # fmt: skip
    return Finding(sentence, tuple(outcomes), figures, details, tuple(event.start for _, event in late))


def memory_staleness(facts: Facts) -> list[tuple[float, Event]]:
    """Return the staleness of each value that was served from memory.

    It counts from when a newer version existed, or from Redis's last answer to that instance if that is later. So a write that
    Redis itself has lost does not count against the cache.
    """
    answered_at: dict[tuple[int, str], int] = {}
    found = []
    for age, event in staleness(facts.acknowledged("read"), facts.acknowledged("set")):
        if event.other == REQUESTED:
            answered_at[event.actor, event.subject] = event.end
        else:
            since_answer = (event.start - answered_at.get((event.actor, event.subject), 0)) / SECOND
            found.append((min(age, since_answer), event))
    return found


def unsupported(inventory: "Inventory") -> str | None:
    engine = inventory.engine
    version = tuple(int(part) for part in engine.version.split(".")[:2])
    if engine.name == "redis" and version >= OLDEST_REDIS:
        return None
    return f"the client-side cache of redis-py works with Redis from 7.4 on, and this is {engine.name} {engine.version}"


class NaiveHotKeysPlayer(HotKeysPlayer):
    """Uses redis-py's cache unchanged. Its values never expire, even while a primary hangs."""

    max_age_seconds = math.inf


WORKLOADS = (
    Workload("near-cache", "Hot keys in a client-side cache", HotKeysPlayer, judge, unsupported=unsupported),
    Workload(
        "near-cache-careless", "The client-side cache of redis-py as it comes", NaiveHotKeysPlayer, judge,
        naive_version_of="near-cache", unsupported=unsupported,
    ),
)  # fmt: skip
