"""Distributed lock with an expiry and a fencing token.

    lock = FencedLock(client, "stock:tea", ttl_seconds=10)
    lease = lock.acquire()
    if lease:
        stock.write("tea", lease, stock.read("tea", lease) - 1)    # the protected resource checks the token
        lock.release()

What goes wrong with SETNX, EXPIRE, DEL, and why this version survives it:

- **A paused holder.** No lock can stop a process that sleeps for longer than the lock lasts (garbage collection, a busy
  machine) from waking up and writing. And a failover can forget who holds the lock. So two holders are always possible; the
  **fencing token** makes them harmless: it grows with every grant, and the protected resource refuses a token older than the
  newest that it met. `FencedCounter` shows how: one column and one condition more.
- **A crash between SETNX and EXPIRE** locks everybody out for ever. Here lock and expiry are set in one step.
- **DEL removes somebody else's lock.** Here only the owner's own lock is released or renewed.
- **A timeout leaves the result unknown.** Call `acquire` again on the same object: the owner gets its own lock back.

A new primary whose clock is ahead of the old one's ends leases early by that difference.
"""

import secrets
import sqlite3
import time
from dataclasses import dataclass
from pathlib import Path

from topologies.recipes.request import Client, NotReplicated, ReplicaWait, Script, run_script

CLOCK_DRIFT = 0.01
"""Part of the time to live by which the clocks of client and server may drift apart."""

_ACQUIRE = Script("""
local owner = redis.call('GET', KEYS[1])
if owner and owner ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
local token = redis.call('INCR', KEYS[2])
if token <= tonumber(ARGV[3]) then
    token = tonumber(ARGV[3]) + 1
    redis.call('SET', KEYS[2], token)
end
return token
""")
_RENEW = Script("""
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])
""")
_RELEASE = Script("""
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])
""")


@dataclass(frozen=True)
class Lease:
    """A granted lock. The holder may rely on it until `deadline` (time.monotonic), counted from before the request was sent."""

    owner: str
    token: int
    deadline: float

    def is_valid(self) -> bool:
        return time.monotonic() < self.deadline


class FencedLock:
    """The lock `name`. Each object is an owner of its own, so do not share one between threads."""

    def __init__(
        self, client: Client, name: str, ttl_seconds: float, wait: ReplicaWait | None = None, prefix: str = "lock"
    ) -> None:
        self._client = client
        self._keys = [f"{prefix}:{{{name}}}", f"{prefix}:{{{name}}}:token"]
        self._ttl_ms = int(ttl_seconds * 1000)
        self._wait = wait
        self._owner = secrets.token_hex(8)
        self.newest_token = 0
        """The next token is above this one. A failover can forget tokens: set it to `StaleToken.newest` after a refusal."""

    def acquire(self) -> Lease | None:
        """Tries once. None when another owner holds the lock or too few replicas confirmed it.

        Raises redis.RedisError: then the lock may have been granted, so try again with the same object.
        """
        began = time.monotonic()
        try:
            token = run_script(self._client, _ACQUIRE, self._keys, self._owner, self._ttl_ms, self.newest_token, wait=self._wait)
        except NotReplicated:
            self.release()
            return None
        return Lease(self._owner, token, self._deadline(began)) if token else None

    def renew(self, lease: Lease) -> Lease | None:
        """Renews a lease for the full time to live; None when it is lost. Raises redis.RedisError: `lease` stays as it was."""
        began = time.monotonic()
        renewed = run_script(self._client, _RENEW, self._keys[:1], self._owner, self._ttl_ms, wait=self._wait)
        return Lease(lease.owner, lease.token, self._deadline(began)) if renewed else None

    def release(self) -> bool:
        """Releases the lock if this owner still holds it; returns whether it did. Raises redis.RedisError."""
        return bool(run_script(self._client, _RELEASE, self._keys[:1], self._owner))

    def _deadline(self, began: float) -> float:
        return began + self._ttl_ms / 1000 * (1 - CLOCK_DRIFT)


class StaleToken(Exception):
    """The resource refused a holder because one with the token `newest` was there after it."""

    def __init__(self, token: int, newest: int) -> None:
        super().__init__(f"token {token} is refused: {newest} is the newest")
        self.newest = newest


class FencedCounter:
    """A resource that checks fencing tokens: numbers in an SQLite table. One object per thread."""

    def __init__(self, path: Path) -> None:
        self._database = sqlite3.connect(path, timeout=5.0, isolation_level=None, check_same_thread=False)
        self._database.execute("PRAGMA journal_mode=WAL")
        self._database.execute("PRAGMA synchronous=OFF")
        self._database.execute("CREATE TABLE IF NOT EXISTS fenced (name TEXT PRIMARY KEY, number INT, token INT, owner TEXT)")

    def read(self, name: str, lease: Lease) -> int:
        """The number. Raises StaleToken. Reading registers the token, too, so that no earlier holder can write afterwards."""
        return self._access(name, lease, None)

    def write(self, name: str, lease: Lease, number: int) -> None:
        """Sets the number. Raises StaleToken."""
        self._access(name, lease, number)

    def _access(self, name: str, lease: Lease, number: int | None) -> int:
        """After a failover two owners can have the same token; the first that comes keeps the other one out.

        One statement checks and writes, so that a holder that is paused never keeps the database locked.
        """
        changed = self._database.execute(
            "INSERT INTO fenced VALUES (:name, coalesce(:number, 0), :token, :owner) "
            "ON CONFLICT (name) DO UPDATE SET number = coalesce(:number, number), token = :token, owner = :owner "
            "WHERE token < :token OR (token = :token AND owner = :owner)",
            {"name": name, "number": number, "token": lease.token, "owner": lease.owner},
        ).rowcount
        stored, newest = self._database.execute("SELECT number, token FROM fenced WHERE name = ?", (name,)).fetchone()
        if not changed:
            raise StaleToken(lease.token, newest)
        return int(stored)

    def close(self) -> None:
        self._database.close()
