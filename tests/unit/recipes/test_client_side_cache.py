"""The client-side cache: what is too old is forgotten."""

import math

import pytest
from redis.cache import CacheEntry, CacheEntryStatus, CacheKey

from topologies.recipes.client_side_cache import ExpiringCache, HotKeys

KEY = CacheKey(command="GET", redis_keys=("a",))


def remember(memory: ExpiringCache) -> None:
    """Store an entry as redis-py does: a placeholder before the request, then the reply."""
    for status in (CacheEntryStatus.IN_PROGRESS, CacheEntryStatus.VALID):
        memory.set(CacheEntry(cache_key=KEY, cache_value=b"1", status=status, connection_ref=None))


@pytest.mark.parametrize(
    ("memory", "kept"), [(ExpiringCache(1.0), False), (ExpiringCache(math.inf), True)], ids=["careful", "endless"]
)
def test_what_is_too_old_is_forgotten(memory: ExpiringCache, kept: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    now = [100.0]
    monkeypatch.setattr("topologies.recipes.client_side_cache.time.monotonic", lambda: now[0])
    remember(memory)
    now[0] += 0.9
    memory.expire()
    assert memory.get(KEY) is not None
    now[0] += 0.2
    memory.expire()
    assert (memory.get(KEY) is not None) == kept
    assert memory.misses == 1


class Answers:
    """A client that counts what it is asked."""

    def __init__(self) -> None:
        self.gets = 0

    def get(self, _key: str) -> int:
        self.gets += 1
        return self.gets

    def set(self, _key: str, _value: object) -> None:
        pass


def test_what_was_looked_up_a_moment_ago_is_not_looked_up_again_unless_it_was_changed_here(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now = [100.0]
    monkeypatch.setattr("topologies.recipes.client_side_cache.time.monotonic", lambda: now[0])
    rows = HotKeys(Answers(), ExpiringCache(1.0))
    assert [rows.get("a"), rows.get("a")] == [1, 1]
    now[0] += 0.021
    assert rows.get("a") == 2
    rows.set("a", 7)
    assert rows.get("a") == 3
