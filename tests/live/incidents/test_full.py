"""Memory that is full, fragmented or to be lowered."""

import re
import subprocess
import sys

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.live.following import follow
from tests.live.harness import build_image
from tests.live.migrating import PASSWORD, beside, migrate
from tests.live.plain_source import plain_source
from tests.smoke.checks import HANG_SECONDS
from tests.waiting import wait_until
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client
from topologies.util.byte_sizes import MIB

FILL = """
local value = string.rep('x', ARGV[3])
for number = ARGV[1] + 0, ARGV[1] + ARGV[2] - 1 do redis.call('SET', 'key:' .. number, value) end
"""
TOUCH = "for number = 0, ARGV[1] + 0, 10 do redis.call('TOUCH', 'key:' .. number) end"
CACHE = {"maxmemory": "256mb", "eviction": "allkeys-lru"}


def client_of(stack):
    return application_client(stack.access(), socket_timeout=HANG_SECONDS)


def fragment(client) -> None:
    """Values grow, and a tenth of the old keys stays in use, so that their pages cannot be freed."""
    written = 0
    for size in (300, 700, 1500, 3000):
        for batch in range(230):
            client.eval(FILL, 0, written, 1_000_000 // size, size)
            written += 1_000_000 // size
            if batch % 5 == 0:
                client.eval(TOUCH, 0, written)


@pytest.mark.full
@pytest.mark.separate(seconds=140)
def test_a_cache_survives_fragmentation_and_a_restart_after_it(make):
    build_image("valkey-9.1")
    stack = make({"topology": "standalone", "engine": {"name": "valkey", "version": "9.1"}, "memory": CACHE})
    fragment(client_of(stack))
    print("resident bytes:", client_of(stack).info("memory")["used_memory_rss"])
    assert b"terminated by signal" not in stack.container("node-1").logs()
    assert stack.container("node-1").attrs["RestartCount"] == 0
    stack.container("node-1").restart()
    stack.script("up").ok()
    stack.script("status").ok()


@pytest.mark.full
def test_an_oom_kill_is_named_and_its_advice_works_at_once(make):
    build_image("valkey-9.1")
    engine = {"name": "valkey", "version": "9.1"}
    stack = make({"topology": "standalone", "engine": engine, "memory": CACHE | {"fragmentation_headroom": 0}})
    with pytest.raises(redis.ConnectionError):
        fragment(application_client(stack.access(), socket_timeout=HANG_SECONDS, retry=Retry(NoBackoff(), 0)))
    wait_until("the restart", lambda: "" if stack.container("node-1").attrs["RestartCount"] else "none", HANG_SECONDS)
    follow(Remedy.UP, stack.script("status").failed().says("OOM kill"), stack.env, having="fragmentation_headroom").ok()
    stack.script("status").ok()


def test_a_cache_takes_all_writes_while_few_large_keys_replace_many_small_ones(start):
    client = client_of(start({"topology": "standalone", "memory": CACHE | {"maxmemory": "48mb"}}))
    for size in (2000, 6000, 20_000):
        for batch in range(80):
            client.mset({f"{size}:{batch}:{number}": bytes(size) for number in range(1_000_000 // size)})
    assert "errorstat_OOM" not in client.info("errorstats")


def test_status_believes_the_errors_that_clients_get(make):
    stack = make({"topology": "replication", "replicas": 1, "memory": {"maxmemory": "64mb"}})
    client = client_of(stack)
    with pytest.raises(redis.exceptions.OutOfMemoryError):
        for number in range(1000):
            client.set(number, bytes(200_000))
    before = client.dbsize()
    follow(Remedy.UP, stack.script("status").failed().says("memory is full"), stack.env).ok()
    stack.script("status").ok()
    assert all(client.set(f"more:{number}", bytes(200_000)) for number in range(before * 9 // 10))


def test_a_full_primary_that_refuses_the_subscriptions_of_sentinels_gets_more_memory(make):
    stack = make({"topology": "sentinel", "memory": {"maxmemory": "16mb"}})
    client_of(stack).eval(FILL, 0, 0, 20_000, 1000)
    stack.script("cli", "CLIENT", "KILL", "TYPE", "pubsub").ok()
    status = stack.script("status").failed().says("memory is full")
    assert "as down" not in status.text
    follow(Remedy.UP, status, stack.env, having="maxmemory").ok()
    stack.script("status").ok()


def test_a_full_cache_gets_less_memory_and_a_larger_backup_with_consent(make):
    stack = make({"topology": "replication", "replicas": 1, "endpoint": {}, "memory": CACHE})
    client = client_of(stack)
    for batch in range(200):
        client.eval(FILL, 0, batch * 1000, 1000, 1000)
    stack.script("backup", "create").ok()
    stack.configure(**{"memory.maxmemory": "96mb"})
    follow(Remedy.UP_WITH_LOSS, stack.script("up").failed().says("evict"), stack.env).ok()
    assert 0 < client_of(stack).dbsize() < 100_000
    stack.script("status").ok()
    stack.script("restore", "--accept-loss").ok()
    assert client_of(stack).set("after", 1)
    stack.script("up").ok()
    assert all(container.attrs["RestartCount"] == 0 for container in stack.containers())


@pytest.mark.full
def test_a_cache_whose_gaps_exceed_the_new_limit_restarts_before_it_gets_that(make):
    stack = make({"topology": "standalone", "memory": {"maxmemory": "600mb", "eviction": "allkeys-random"}})
    client = client_of(stack)
    for batch in range(500):
        client.eval(FILL, 0, batch * 3000, 3000, 280)
    stack.script("up", "--set", "memory.maxmemory=48mb", "--accept-loss").ok().says("a lower memory limit")
    assert client_of(stack).dbsize() > 50_000
    stack.script("status").ok()


@pytest.mark.full
def test_a_full_cache_gives_up_a_shard_with_consent(make):
    stack = make({"topology": "cluster", "shards": 4, "replicas": 0, "memory": CACHE | {"maxmemory": "16mb"}})
    client = client_of(stack)
    for number in range(4000):
        client.set(number, bytes(20_000))
    stack.configure(shards="3")
    follow(Remedy.UP_WITH_LOSS, stack.script("up").failed().says("would hold"), stack.env).ok()
    stack.script("status").ok().says("3 shards")


@pytest.mark.full
def test_a_cache_that_is_down_gets_less_memory_with_consent(make):
    stack = make({"topology": "standalone", "memory": CACHE})
    client_of(stack).eval(FILL, 0, 0, 60_000, 1000)
    stack.script("down").ok()
    stack.configure(**{"memory.maxmemory": "16mb"})
    stack.script("up", "--accept-loss").failed().says("the former value")
    stack.configure(**{"memory.maxmemory": "32mb"})
    follow(Remedy.UP_WITH_LOSS, stack.script("up").failed().says("evict"), stack.env).ok()
    assert 10_000 < client_of(stack).dbsize() < 40_000
    stack.script("status").ok()


@pytest.mark.full
def test_a_cache_takes_a_larger_source_with_consent(make):
    stack = make({"topology": "standalone", "memory": CACHE | {"maxmemory": "16mb"}})
    with plain_source("--repl-diskless-sync-delay", "0", password=PASSWORD) as source:
        source.client().eval(FILL, 0, 0, 30_000, 1000)
        for command in (("run", "--from", source.url), ("cut-over",)):
            migrate(stack, *command).failed().says("add --accept-loss")
            assert source.client().set("still-writable", 1)
            migrate(stack, *command, "--accept-loss").ok()
        migrate(stack, "confirm").ok()
    assert client_of(stack).set("after", 1)
    assert 5000 < client_of(stack).dbsize() < 20_000
    stack.script("status").ok()


def limited_source(policy):
    return plain_source("--repl-diskless-sync-delay", "0", "--maxmemory", "16mb", "--maxmemory-policy", policy, password=PASSWORD)


def outgrow(stack, source) -> None:
    source.client().eval(FILL, 0, 0, 10_000, 1000)
    migrate(stack, "run", "--from", source.url).ok()
    migrate(stack, "cut-over").ok()
    client_of(stack).eval(FILL, 0, 10_000, 8000, 1000)


@pytest.mark.full
def test_a_killed_return_into_a_full_cache_leaves_it_its_own_limit(make):
    stack = make({"topology": "standalone", "memory": CACHE})
    with limited_source("allkeys-lru") as source:
        outgrow(stack, source)
        migrate(stack, "back").failed().says("add --accept-loss")
        assert source.client().dbsize() == 10_000
        command = [sys.executable, "-m", "topologies.commands", "migrate", "back", "--stack", stack.name, "--accept-loss"]
        with subprocess.Popen(command, env=stack.env) as process:
            wait_until("a raised limit", lambda: "not yet" if source.client().info()["maxmemory"] == 16 * MIB else "", 60, 0.05)
            process.kill()
        migrate(stack, "back").failed().says("add --accept-loss")
        migrate(stack, "back", "--accept-loss").ok()
        assert source.client().info()["maxmemory"] == 16 * MIB
        assert source.client().set("after", 1)
        assert source.client().exists(*(f"key:{number}" for number in range(10_000, 18_000))) > 2000


@pytest.mark.full
def test_a_return_names_the_memory_that_a_source_without_eviction_needs(make):
    stack = make({"topology": "standalone"})
    with limited_source("noeviction") as source:
        outgrow(stack, source)
        refusal = migrate(stack, "back", "--accept-loss").failed()
        assert source.client().dbsize() == 10_000
        source.client().execute_command(*re.search(r"`(CONFIG SET .*?)`", refusal.text)[1].split())
        migrate(stack, "back").ok()
        assert source.client().dbsize() == 18_000


@pytest.fixture
def equal_caches(make):
    spec = {"topology": "standalone", "memory": CACHE | {"maxmemory": "16mb"}}
    with beside(old := make(spec), "new", spec) as new:
        new.script("up").ok()
        yield old, new


@pytest.mark.full
def test_a_full_cache_moves_and_returns_and_status_explains_the_write_ban(equal_caches):
    old, new = equal_caches
    for first in range(0, 20_000, 100):
        client_of(old).eval(FILL, 0, first, 100, 1000)
    migrate(new, "run", "--from", f"stack:{old.name}", "--accept-loss").ok()
    migrate(new, "cut-over", "--accept-loss").ok()
    status = old.script("status").failed().says("as after a migration from this stack")
    assert status.text.count(" up --") == status.text.count("only if no other stack has taken over") == 1
    for first in range(20_000, 30_000, 100):
        client_of(new).eval(FILL, 0, first, 100, 1000)
    migrate(new, "back", "--accept-loss").ok()
    assert client_of(old).set("after", 1)
    old.container("node-1").restart()
    old.wait_healthy(old.access(), HANG_SECONDS)
    old.script("status").ok()
