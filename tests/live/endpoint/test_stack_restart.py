"""While a stack starts, a client of its endpoint waits or is disconnected. It gets no error from a node."""

import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import redis

from tests.live.endpoint.plain_clients import SECONDS, client_of, primary_of
from tests.live.harness import module_stack
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.health.observing.observation import MIN_REPLICAS, NOBODY_HAS
from topologies.servers.node_connections import node_client

SPEC = {"topology": "sentinel", "endpoint": {}, "password_only_login": True}
"""Its URLs have a password, and no user name."""
DISCONNECTED = {"ConnectionError", "TimeoutError"}

stack = module_stack(running_stack, "restart", SPEC)


def answer(stack, url, *command):
    """What a new connection gets: `ok`, or the kind of its error."""
    with client_of(stack, url, socket_timeout=1, socket_connect_timeout=1) as client:
        try:
            client.execute_command(*command)
        except redis.RedisError as error:
            return str(error) if isinstance(error, redis.ResponseError) else type(error).__name__
    return "ok"


@contextmanager
def answers_to(stack, url, *command):
    """Count the answers to 50 connections a second, from the start of the block until 20 have succeeded."""
    answers, stop = Counter(), threading.Event()

    def ask():
        while not stop.wait(0.02):
            answers[answer(stack, url, *command)] += 1

    thread = threading.Thread(target=ask)
    thread.start()
    try:
        yield answers
        wait_until(url, lambda: "" if answers["ok"] >= 20 else str(answers), SECONDS)
    finally:
        stop.set()
        thread.join()
        print(url, answers, stack.container("endpoint").logs(timestamps=True, tail=15).decode(), sep="\n")


def on_all(containers, action):
    with ThreadPoolExecutor(len(containers)) as pool:
        list(pool.map(lambda container: getattr(container, action)(), containers))


def servers_of(stack, access):
    return {entry.name: stack.container(entry.name) for entry in (*access.inventory.nodes, *access.inventory.endpoints)}


@pytest.mark.parametrize("end", [pytest.param("stop", marks=pytest.mark.release), "kill"])
def test_a_client_gets_in_when_its_login_and_its_writes_are_taken(stack, access, end):
    stack.wait_healthy(access, SECONDS)
    containers = servers_of(stack, access).values()
    on_all(containers, end)
    with answers_to(stack, "url", "SET", "a", 1) as writes, answers_to(stack, "read_url", "GET", "a") as reads:
        on_all(containers, "start")
    assert {*writes, *reads} <= {"ok", *DISCONNECTED}


@pytest.mark.parametrize(
    ("guard", "lift"),
    [
        ("ACL SETUSER default off", "ACL SETUSER default on"),
        (f"CONFIG SET {MIN_REPLICAS} {NOBODY_HAS}", f"CONFIG SET {MIN_REPLICAS} 1"),
    ],
    ids=["login", "confirmation"],
)
def test_each_guard_of_a_start_keeps_clients_waiting(stack, access, guard, lift):
    """In a real start they can be lifted before the first client arrives."""
    stack.wait_healthy(access, SECONDS)
    with node_client(access, access.inventory.node(primary_of(access))) as primary:
        primary.execute_command(*guard.split())
        stack.container("endpoint").restart()
        with answers_to(stack, "url", "SET", "a", 1) as writes:
            wait_until("waiting clients", lambda: "" if writes["TimeoutError"] >= 4 else str(writes), SECONDS)
            primary.execute_command(*lift.split())
    assert set(writes) <= {"ok", *DISCONNECTED}


def test_a_primary_whose_replicas_stay_away_serves_reads(stack, access):
    stack.wait_healthy(access, SECONDS)
    containers, primary = servers_of(stack, access), primary_of(access)
    on_all(containers.values(), "kill")
    replicas = [containers.pop(node.name) for node in access.inventory.data_nodes if node.name != primary]
    try:
        with answers_to(stack, "url", "GET", "a") as reads:
            on_all(containers.values(), "start")
        assert set(reads) <= {"ok", *DISCONNECTED}
        assert "NOREPLICAS" in answer(stack, "url", "SET", "a", 1)
    finally:
        on_all(replicas, "start")
