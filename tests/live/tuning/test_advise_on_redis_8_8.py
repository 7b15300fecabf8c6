"""A node of Redis 8.8: `advise` uses HOTKEYS and warns of fields that a crash can lose; a clean stop keeps them."""

import json
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.live

SPEC = {"topology": "standalone", "engine": {"version": "8.8"}, "memory": {"maxmemory": "64mb"}}
SLOW_GET = "for _ = 1, 1e7 do end return redis.call('GET', KEYS[1])"


@pytest.fixture
def stack(tmp_path_factory, pytestconfig):
    with running_stack("newest", SPEC, tmp_path_factory.mktemp("newest"), pytestconfig) as made:
        yield made


def test_advise_finds_a_hot_key_without_an_lfu_policy(stack):
    client, ended = application_client(stack.access()), threading.Event()
    client.mset({"config:flags": "on", **{f"user:{number}": 1 for number in range(1000)}})

    def read():
        while not ended.wait(0.005):
            pipeline = client.pipeline()
            for _ in range(50):
                pipeline.get("config:flags")
            pipeline.execute()

    reader = threading.Thread(target=read)
    reader.start()
    try:
        found = json.loads(stack.script("advise", "--json", "--seconds", "5").ok().output)
    finally:
        ended.set()
        reader.join()
    assert [each["headline"].split()[0] for each in found["advice"] if each["kind"] == "hot-key"] == ["config:flags"]
    assert "hot keys" not in [each["what"] for each in found["not_measurable"]]


def test_one_slow_access_makes_no_hot_key(stack):
    """To HOTKEYS, a server that loses its CPU within a GET looks like this script."""
    client, admin = (application_client(stack.access(), user=user) for user in ("app", "admin"))
    client.mset({f"user:{number}": 1 for number in range(1000)})
    with ThreadPoolExecutor(1) as pool:
        advised = pool.submit(stack.script, "advise", "--json", "--seconds", "5")
        wait_until("the tracking", lambda: "" if admin.execute_command("HOTKEYS", "GET") else "not yet", 30)
        time.sleep(1)
        client.eval(SLOW_GET, 1, "user:7")
        while not advised.done():
            client.get(f"user:{random.randrange(1000)}")  # noqa: S311 - no secret
            time.sleep(0.001)
    found = json.loads(advised.result().ok().output)
    assert [each["headline"] for each in found["advice"] if each["kind"] == "hot-key"] == []
    assert "hot keys" not in [each["what"] for each in found["not_measurable"]]


def test_a_field_outlives_its_former_expiry_and_a_restart(stack):
    access = stack.access()
    client = application_client(access)
    client.hset("session", mapping={"kept": 1, "expiring": 1, "plain": 1})
    client.pipeline().hpexpire("session", 500, "kept", "expiring").hpersist("session", "kept").execute()
    wait_until("the former expiry", lambda: "not yet" if client.hexists("session", "expiring") else "", 10)
    stack.container(access.inventory.data_nodes[0].name).restart(timeout=30)
    stack.wait_healthy(access, 30)
    assert sorted(application_client(access).hkeys("session")) == [b"kept", b"plain"]
