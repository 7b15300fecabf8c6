"""A sandbox that is ready accepts a write on every shard, and survives a crash at once. A race needs several tries."""

import pytest
import redis

from topologies.testing import sandbox

pytestmark = pytest.mark.full

STARTS = 4
KEYS = [f"key:{number}" for number in range(30)]


@pytest.mark.separate(seconds=15)
@pytest.mark.parametrize("attempt", range(STARTS))
def test_a_new_sandbox_takes_writes_and_survives_an_immediate_crash(attempt):
    topology, kind = ("sentinel", redis.Redis) if attempt % 4 == 3 else ("cluster", redis.RedisCluster)
    with sandbox(topology) as stack:
        with kind.from_url(stack.url, retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0)) as client:
            assert all(client.set(key, attempt) for key in KEYS)
            if topology == "cluster":
                assert len({client.get_node_from_key(key).name for key in KEYS}) == 3
        victim = KEYS[attempt % len(KEYS)]
        old = stack.primary(victim)
        stack.crash(key=victim)
        stack.wait_for_failover()
        assert stack.primary(victim) != old
        with stack.client() as client:
            assert [client.get(key) for key in KEYS] == [str(attempt).encode()] * len(KEYS)
            assert client.set(victim, "after")
