"""Client-side cache for hot keys. The application keeps values in its memory, and Redis invalidates them.

    memory = ExpiringCache(max_age_seconds=1.0)
    prices = HotKeys(RedisCluster(…, protocol=3, cache=memory), memory)
    prices = HotKeys(sentinel.master_for(…, protocol=3, cache=memory, connection_pool_class=CachingSentinelPool), memory)

redis-py implements the protocol (CLIENT TRACKING over RESP3): the server notifies a connection when a key that it has read
changes. But a primary that hangs or is cut off sends no notification, and the connection stays open, so redis-py alone can
serve old values without limit. This cache drops a value `max_age_seconds` after it was requested.

A lookup in redis-py's cache costs the client several times the CPU time of a request over a local network. So a key is looked
up at most once per `lookup_seconds`, and a change is seen up to that much later.

It needs Redis 7.4 or later. redis-py does not support it with Valkey.
"""

import time
from typing import Any

from redis.cache import CacheConfig, CacheEntry, CacheEntryStatus, CacheKey, DefaultCache
from redis.sentinel import SentinelConnectionPool

from topologies.recipes.request import Client

MAX_HOT_KEYS = 10_000


class ExpiringCache(DefaultCache):
    """The cache of one redis-py client, with a maximum age. It is not thread-safe: give each thread its own client."""

    def __init__(self, max_age_seconds: float, max_entries: int = 10_000) -> None:
        super().__init__(CacheConfig(max_size=max_entries))
        self._max_age_seconds = max_age_seconds
        self._requested_at: dict[CacheKey, float] = {}
        self.misses = 0
        """The number of reads that needed a request."""

    def set(self, entry: CacheEntry) -> bool:
        """redis-py calls this twice: before a request, with IN_PROGRESS, and then with the reply."""
        if entry.status is CacheEntryStatus.IN_PROGRESS:
            self.misses += 1
            self._requested_at.pop(entry.cache_key, None)
            self._requested_at[entry.cache_key] = time.monotonic()
        return super().set(entry)

    def expire(self) -> None:
        """Remove the values that are too old. `get` must not do that, because redis-py calls it several times for one reply."""
        limit = time.monotonic() - self._max_age_seconds
        while self._requested_at:
            oldest = next(iter(self._requested_at))
            if self._requested_at[oldest] > limit:
                return
            del self._requested_at[oldest]
            self.collection.pop(oldest, None)


class CachingSentinelPool(SentinelConnectionPool):
    """A Sentinel connection pool whose connections keep their cache.

    When a connection is returned, redis-py 8.1 compares the primary's port with the port that the connection had before it
    connected. The two differ, so it closes every connection after one request, and forgets the values that were read on it.
    """

    def owns_connection(self, connection: Any) -> bool:
        return bool(super().owns_connection(getattr(connection, "_conn", connection)))  # type: ignore[no-untyped-call]


class HotKeys:
    """Plain values by key. `client` speaks RESP3 and uses `memory` as its cache."""

    def __init__(self, client: Client, memory: ExpiringCache, prefix: str = "hot", lookup_seconds: float = 0.02) -> None:
        self._client = client
        self._memory = memory
        self._prefix = prefix
        self._lookup_seconds = lookup_seconds
        self._recent: dict[str, tuple[float, Any]] = {}

    def get(self, key: str) -> Any:
        """The value, or None. Raises redis.RedisError."""
        until, value = self._recent.get(key, (0.0, None))
        now = time.monotonic()
        if now < until:
            return value
        self._memory.expire()
        value = self._client.get(f"{self._prefix}:{{{key}}}")
        if len(self._recent) > MAX_HOT_KEYS:
            self._recent.clear()
        self._recent[key] = (now + self._lookup_seconds, value)
        return value

    def set(self, key: str, value: str | int) -> None:
        """Raises redis.RedisError."""
        self._recent.pop(key, None)
        self._client.set(f"{self._prefix}:{{{key}}}", value)
