"""Every fault of a sandbox has the effect that it promises, as an application with the plain URL sees it."""

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from topologies.errors import UsageError
from topologies.util.waiting import retry

KEY = "cart"
ERRORS = (redis.RedisError, redis.exceptions.RedisClusterException)


def connect(stack):
    kind = redis.RedisCluster if stack.topology == "cluster" else redis.Redis
    return kind.from_url(stack.url, socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0))


def replicated_write(stack, value):
    """Write a value, wait until every replica has it, and return the client."""
    client = connect(stack)
    client.set(KEY, value)
    target = {"target_nodes": client.get_node_from_key(KEY)} if stack.topology == "cluster" else {}
    replicas = stack.access.inventory.replicas
    assert client.execute_command("WAIT", replicas, 900, **target) == replicas
    return client


def read_patiently(client):
    return retry("a read", lambda: client.get(KEY), 30, on=ERRORS)


@pytest.mark.redis_sandbox(topology=["cluster", "sentinel"])
class TestAutomaticFailover:
    @pytest.mark.parametrize("fault", ["crash", "hang", "isolate"])
    def test_a_replica_takes_over_and_the_fault_stays_until_it_is_healed(self, redis_sandbox, fault):
        client, old = replicated_write(redis_sandbox, fault), redis_sandbox.primary(KEY)
        assert old in getattr(redis_sandbox, fault)(key=KEY)
        with pytest.raises(ERRORS):
            client.get(KEY)
        with pytest.raises(UsageError, match="has a fault already"):
            redis_sandbox.crash(old)
        redis_sandbox.wait_for_failover()
        assert redis_sandbox.primary(KEY) != old
        assert read_patiently(client) == fault.encode()

    @pytest.mark.parametrize("change", ["switchover", "rolling_restart"])
    @pytest.mark.release
    def test_a_planned_change_gives_the_key_another_primary(self, redis_sandbox, change):
        client, old = replicated_write(redis_sandbox, change), redis_sandbox.primary(KEY)
        getattr(redis_sandbox, change)(key=KEY)
        assert redis_sandbox.primary(KEY) != old
        assert read_patiently(client) == change.encode()

    def test_waiting_until_healthy_lets_the_failover_happen(self, redis_sandbox):
        old = redis_sandbox.primary()
        redis_sandbox.crash()
        redis_sandbox.wait_until_healthy()
        assert redis_sandbox.primary() != old
        replicated_write(redis_sandbox, "after")

    def test_without_a_majority_there_is_no_failover_to_wait_for(self, redis_sandbox):
        redis_sandbox.crash("all")
        with pytest.raises(UsageError, match="needs 2 of 3 votes, and 0 are left"):
            redis_sandbox.wait_for_failover()
        redis_sandbox.wait_until_healthy()
        replicated_write(redis_sandbox, "after")


@pytest.mark.redis_sandbox(topology="cluster")
def test_a_reshard_moves_a_key_away_and_healing_brings_it_back(redis_sandbox):
    client, old = replicated_write(redis_sandbox, "moves"), redis_sandbox.primary(KEY)
    redis_sandbox.reshard(key=KEY)
    assert redis_sandbox.primary(KEY) != old
    assert client.get(KEY) == b"moves"
    redis_sandbox.wait_until_healthy()
    assert redis_sandbox.primary(KEY) == old
    assert client.get(KEY) == b"moves"


@pytest.mark.redis_sandbox(topology="cluster")
@pytest.mark.release
def test_slots_move_back_after_a_switchover_and_a_crash(redis_sandbox):
    client, old = replicated_write(redis_sandbox, "moves"), redis_sandbox.primary(KEY)
    redis_sandbox.reshard(key=KEY)
    redis_sandbox.switchover(key=KEY)
    redis_sandbox.crash(key=KEY)
    with pytest.raises(UsageError, match="needs 2 of 2 votes"):
        redis_sandbox.wait_for_failover()
    redis_sandbox.wait_until_healthy()
    assert redis_sandbox.primary(KEY) == old
    assert read_patiently(client) == b"moves"


@pytest.mark.redis_sandbox(topology="replication")
@pytest.mark.parametrize("fault", ["crash", "hang"])
def test_plain_replication_needs_a_takeover_and_the_old_primary_follows_afterwards(redis_sandbox, fault):
    client = replicated_write(redis_sandbox, fault)
    getattr(redis_sandbox, fault)()
    with pytest.raises(UsageError, match="no automatic failover; switchover"):
        redis_sandbox.wait_for_failover()
    redis_sandbox.switchover()
    redis_sandbox.wait_until_healthy()
    assert read_patiently(client) == fault.encode()
    replicated_write(redis_sandbox, "after")


@pytest.mark.redis_sandbox(topology="replication", persistence="none", replicas=1)
def test_a_crashed_primary_without_persistence_does_not_empty_its_replica(redis_sandbox):
    client = replicated_write(redis_sandbox, "kept")
    redis_sandbox.crash()
    redis_sandbox.wait_until_healthy()
    assert read_patiently(client) == b"kept"


def test_a_slow_link_holds_a_large_reply_back_until_it_is_healed(redis_sandbox):
    client, value = connect(redis_sandbox), b"x" * 1_000_000
    client.set(KEY, value)
    assert "slowed down" in redis_sandbox.slow_link(kilobits=8)
    with pytest.raises(redis.TimeoutError):
        client.get(KEY)
    redis_sandbox.heal()
    assert client.get(KEY) == value


@pytest.mark.redis_sandbox(topology=["cluster", "sentinel"], tls="required", engine="valkey-8.1")
def test_the_url_works_with_tls_and_another_engine(redis_sandbox):
    assert redis_sandbox.url.startswith("rediss://")
    assert redis_sandbox.access.inventory.engine.version.startswith("8.1.")
    client = connect(redis_sandbox)
    assert all(client.set(f"key:{number}", number) for number in range(20))
