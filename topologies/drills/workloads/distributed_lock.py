"""Instances change a number under a lock. They are paused at bad moments, crash while they hold the lock, and come back.

Events:
    hold   subject: lock, value: token; from the grant until the holder no longer relies on it
    write  subject: lock, value: token, other: the number that was read before; fail: the resource refused a stale token
    acquire, renew: attempts that failed
"""

import math
import secrets
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import redis

from topologies.drills.workloads.judgement import EXAMPLES, SECOND, Event, Facts, Finding, at, limit, measured, unknown
from topologies.drills.workloads.player import Crashed, Instance, Player
from topologies.drills.workloads.workload import Workload
from topologies.recipes.distributed_lock import FencedCounter, FencedLock, Lease, StaleToken
from topologies.recipes.request import Client
from topologies.util.plural import plural

LOCKS = 3
TTL_SECONDS = 1.0
WORK_SECONDS = 0.03
PAUSE_SECONDS = 1.6 * TTL_SECONDS
"""A pause of the whole process, longer than the lock lasts: garbage collection, a busy machine."""
CYCLE, PAUSED_BEFORE_CHECK, PAUSED_AFTER_CHECK = 20, 1, 4
"""Of every CYCLE grants of an instance, these are paused before and after the holder checks its lease."""
RENEWED_ONE_IN, CRASH_ONE_IN, TORN_ONE_IN = 20, 60, 200

AFTER_FAULT_SECONDS = 3.0
"""Leases granted during a fault may last for so long after it."""
STUCK_SECONDS = 4.0
"""A lock that nobody gets for four times its time to live on a healthy stack is locked for ever."""


@dataclass
class Memory:
    """What an instance knows: the resource, its number of grants, and the newest token that refused it, by lock."""

    resource: FencedCounter
    grants: int = -1
    newest_tokens: dict[str, int] = field(default_factory=dict)


class LockPlayer(Player):
    instances = 6

    def resource(self) -> FencedCounter:
        return FencedCounter(self.shared / f"{self.name}.sqlite")

    def lock(self, instance: Instance, name: str) -> Any:
        lock = FencedLock(instance.client, name, TTL_SECONDS, self.wait, f"{self.prefix}:lock")
        lock.newest_token = instance.state.newest_tokens.get(name, 0)
        return lock

    def start_instance(self, _instance: Instance) -> Memory:
        return Memory(self.resource())

    def step(self, instance: Instance) -> None:
        name = instance.random.choice(self.tags[:LOCKS])
        lock = self.lock(instance, name)
        lease = self.acquire(instance, lock, name)
        if lease is None:
            return
        start = self.now()
        released_at = math.inf
        try:
            lease = self.work(instance, lock, name, lease)
            if instance.chance(CRASH_ONE_IN):
                raise Crashed
            released_at = time.monotonic()
            lock.release()
        finally:
            relied_until = min(lease.deadline, released_at, time.monotonic())
            end = int(relied_until * SECOND) - self.clock_origin
            instance.record("hold", name, start, lease.token, end=max(start, end))

    def acquire(self, instance: Instance, lock: Any, name: str) -> Lease | None:
        """Asks until the answer is known: an attempt without an answer may hold the lock."""
        while not instance.stopped.is_set():
            start = self.now()
            try:
                lease: Lease | None = lock.acquire()
                return lease
            except redis.RedisError as error:
                instance.record_error("acquire", name, start, error)
                instance.sleep(0.1)
        return None

    def work(self, instance: Instance, lock: Any, name: str, lease: Lease) -> Lease:
        """Reads a number, thinks, writes it back plus one. Returns the lease, which may have been renewed."""
        memory = instance.state
        memory.grants += 1
        start, number = self.now(), -1
        try:
            number = memory.resource.read(name, lease)
            instance.sleep(WORK_SECONDS * instance.random.random())
            if instance.chance(RENEWED_ONE_IN):
                lease = self.work_longer(instance, lock, lease)
            if memory.grants % CYCLE == PAUSED_BEFORE_CHECK:
                time.sleep(PAUSE_SECONDS)
            if not lease.is_valid():
                return lease
            if memory.grants % CYCLE == PAUSED_AFTER_CHECK:
                time.sleep(PAUSE_SECONDS)
            start = self.now()
            memory.resource.write(name, lease, number + 1)
            instance.record("write", name, start, lease.token, number)
        except StaleToken as stale:
            memory.newest_tokens[name] = stale.newest
            instance.record("write", name, start, lease.token, number, outcome="fail", error="stale-token")
        return lease

    def work_longer(self, instance: Instance, lock: Any, lease: Lease) -> Lease:
        """Works for longer than the lock lasts, and renews it in time."""
        for _ in range(4):
            instance.sleep(TTL_SECONDS / 3)
            start = self.now()
            try:
                renewed = lock.renew(lease)
            except redis.RedisError as error:
                instance.record_error("renew", "", start, error)
                continue
            if renewed is None:
                break
            lease = renewed
            instance.record("renew", "", start)
        return lease


def judge(facts: Facts) -> Finding:
    """Did two instances hold one lock at once, and did the resource accept a write from a stale holder?"""
    holds, writes = facts.of("hold"), facts.of("write")
    overlapping, overwrites, stuck = overlaps(holds), lost_updates(writes), stuck_locks(facts, holds)
    longest = max((end - begin for begin, end, _ in overlapping), default=0) / SECOND
    unexpected = [one for one in overlapping if facts.waits or not facts.near_fault(one[0], after=AFTER_FAULT_SECONDS)]
    refused = sum(write.outcome == "fail" for write in writes)
    accepted = len(writes) - refused
    sentence = (
        f"{len(overlapping):,} of {plural(len(holds), 'lock grant')} overlapped"
        + (f", longest {longest:.2f} s" if overlapping else "")
        + f"; {len(overwrites):,} of {plural(accepted, 'change')} under the lock overwrote another, "
        f"{refused:,} of stale holders refused" + (f"; {plural(len(stuck), 'lock')} locked for ever" if stuck else "")
    )  # fmt: skip
    where = "" if facts.waits else " without a fault"
    if not holds:
        outcomes = [unknown("overlaps", "no lock was ever granted")]
    else:
        outcomes = [
            limit(f"overlaps{where}", 0, len(unexpected), f"{plural(len(unexpected), 'grant')} overlapped{where}"),
            limit("overwritten", 0, len(overwrites), f"{plural(len(overwrites), 'change')} under the lock overwrote another"),
        ]
        if facts.stopped - healthy_since(facts) > STUCK_SECONDS * SECOND:  # a shorter time would pass with every lock stuck
            outcomes.append(limit("locked for ever", 0, len(stuck), f"{plural(len(stuck), 'lock')} locked for ever"))
        if refused and not accepted:
            outcomes.append(unknown("changes", "every change under a lock was refused"))
        if not facts.waits:
            in_fault = len(overlapping) - len(unexpected)
            outcomes.append(measured("overlaps in a fault", in_fault, f"{plural(in_fault, 'grant')} overlapped in a fault"))
    details = [
        f"two holders of lock {lock} for {(end - begin) / SECOND:.3f} s at {at(begin)}"
        for begin, end, lock in sorted(overlapping, key=lambda one: one[0] - one[1])[:EXAMPLES]
    ]
    details += [f"instance {write.actor} overwrote a change at {at(write.end)}" for write in overwrites[:EXAMPLES]]
    figures = {
        "grants": len(holds), "overlaps": len(overlapping), "longest_overlap_seconds": round(longest, 3),
        "changes": accepted, "overwritten": len(overwrites), "stale_refused": refused, "locked_for_ever": len(stuck),
    }  # fmt: skip
    bad = (*(begin for begin, _, _ in unexpected), *(write.end for write in overwrites))
    return Finding(sentence, tuple(outcomes), figures, tuple(details), bad)


def overlaps(holds: Sequence[Event]) -> list[tuple[int, int, str]]:
    """From, to and lock of the times in which two instances held one lock: one per hold that began while another lasted."""
    found: list[tuple[int, int, str]] = []
    held_until: dict[str, int] = {}
    for hold in sorted(holds, key=lambda hold: hold.start):
        until = held_until.get(hold.subject, -1)
        if hold.start < min(hold.end, until):  # a holder that stalled may find its lease over before it relies on it
            found.append((hold.start, min(hold.end, until), hold.subject))
        held_until[hold.subject] = max(until, hold.end)
    return found


def lost_updates(writes: Sequence[Event]) -> list[Event]:
    """Accepted writes that were made from the same number as an earlier one, and so overwrote it."""
    seen: set[tuple[str, int]] = set()
    found = []
    for write in sorted(writes, key=lambda write: write.end):
        if write.outcome == "ok":
            if (write.subject, write.other) in seen:
                found.append(write)
            seen.add((write.subject, write.other))
    return found


def stuck_locks(facts: Facts, holds: Sequence[Event]) -> list[str]:
    """Locks that were granted once, and then not for STUCK_SECONDS of a healthy stack before the load stopped."""
    last_held: dict[str, int] = defaultdict(int)
    for hold in holds:
        last_held[hold.subject] = max(last_held[hold.subject], hold.end)
    since = healthy_since(facts)
    return sorted(lock for lock, end in last_held.items() if facts.stopped - max(end, since) > STUCK_SECONDS * SECOND)


def healthy_since(facts: Facts) -> int:
    return max((end for _, end in facts.disturbances), default=0)


class NaiveLock:
    """SETNX, EXPIRE, DEL. A crash after SETNX locks everybody out for ever; a slow holder deletes the next one's lock."""

    def __init__(self, client: Client, name: str, ttl_seconds: float, prefix: str) -> None:
        self._client = client
        self._key = f"{prefix}:{{{name}}}"
        self._ttl_seconds = math.ceil(ttl_seconds)

    def acquire(self) -> Lease | None:
        if not self._client.setnx(self._key, "locked"):
            return None
        self._client.expire(self._key, self._ttl_seconds)
        return Lease(secrets.token_hex(8), 0, math.inf)

    def release(self) -> None:
        self._client.delete(self._key)


class UnfencedCounter(FencedCounter):
    """A resource without fencing tokens, which trusts every caller."""

    def read(self, name: str, _lease: Lease) -> int:
        row = self._database.execute("SELECT number FROM fenced WHERE name = ?", (name,)).fetchone()
        return int(row[0]) if row else 0

    def write(self, name: str, _lease: Lease, number: int) -> None:
        self._database.execute(
            "INSERT INTO fenced VALUES (?, ?, 0, '') ON CONFLICT (name) DO UPDATE SET number = excluded.number", (name, number)
        )


class NaiveLockPlayer(LockPlayer):
    def resource(self) -> FencedCounter:
        return UnfencedCounter(self.shared / f"{self.name}.sqlite")

    def lock(self, instance: Instance, name: str) -> Any:
        client = CrashingClient(instance.client) if instance.chance(TORN_ONE_IN) else instance.client
        return NaiveLock(client, name, TTL_SECONDS, f"{self.prefix}:lock")

    def work_longer(self, _instance: Instance, _lock: Any, lease: Lease) -> Lease:
        """The naive lock cannot be renewed."""
        return lease


class CrashingClient:
    """The process dies between SETNX and EXPIRE."""

    def __init__(self, client: Any) -> None:
        self.setnx = client.setnx

    def expire(self, *_: Any) -> None:
        raise Crashed


class LibraryLock:
    """The Lock of redis-py. It has an owner and can be renewed, but no fencing token: a paused holder overwrites the next one."""

    def __init__(self, client: Client, name: str, ttl_seconds: float, prefix: str) -> None:
        self._lock = client.lock(f"{prefix}:{{{name}}}", timeout=ttl_seconds, blocking=False, thread_local=False)
        self._ttl_seconds = ttl_seconds

    def acquire(self) -> Lease | None:
        began = time.monotonic()
        return Lease("", 0, began + self._ttl_seconds) if self._lock.acquire() else None

    def renew(self, lease: Lease) -> Lease | None:
        began = time.monotonic()
        try:
            self._lock.reacquire()
        except redis.exceptions.LockError:
            return None
        return Lease(lease.owner, lease.token, began + self._ttl_seconds)

    def release(self) -> None:
        try:
            self._lock.release()
        except redis.exceptions.LockError:
            return  # it had expired


class LibraryLockPlayer(LockPlayer):
    def resource(self) -> FencedCounter:
        return UnfencedCounter(self.shared / f"{self.name}.sqlite")

    def lock(self, instance: Instance, name: str) -> Any:
        return LibraryLock(instance.client, name, TTL_SECONDS, f"{self.prefix}:lock")


WORKLOADS = (
    Workload("lock", "Distributed lock with fencing tokens", LockPlayer, judge),
    Workload("lock-careless", "Lock by SETNX, EXPIRE and DEL", NaiveLockPlayer, judge, naive_version_of="lock"),
    Workload("lock-redis-py", "The Lock of redis-py, without fencing tokens", LibraryLockPlayer, judge, naive_version_of="lock"),
)
