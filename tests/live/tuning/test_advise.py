"""`advise` and `benchmark` on a real stack: planted problems are found, and ordinary use raises none."""

import json
import random
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.live.harness import Stack
from tests.live.sandboxes import running_stack
from topologies.servers.application_client import application_client

SPEC = {
    "topology": "standalone",
    "memory": {"maxmemory": "256mb", "eviction": "allkeys-lfu"},
    "persistence": {"policy": "none"},
}


@pytest.fixture
def stack(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:
    with running_stack("advise", SPEC, tmp_path_factory.mktemp("advise"), pytestconfig) as made:
        client: Any = application_client(made.access())
        with client.pipeline(transaction=False) as batch:
            for number in range(1000):
                batch.set(f"user:{number}", "x" * 100)
                batch.hset(f"profile:{number}", mapping={"name": "Ada", "city": "London"})
                batch.set(f"cache:page:{number}", "y" * 200, ex=3600)
            batch.execute()
        yield made


@contextmanager
def used(stack: Stack, *commands: tuple[Any, ...]) -> Iterator[None]:
    """Clients read random users, and send `commands` in a loop."""
    client: Any = application_client(stack.access())
    ended = threading.Event()

    def work() -> None:
        while not ended.wait(0.001):
            client.get(f"user:{random.randrange(1000)}")  # noqa: S311 - no secret
            for command in commands:
                client.execute_command(*command)

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join(10)


def advice(stack: Stack, seconds: int) -> dict[str, Any]:
    """Pieces of advice by kind."""
    found = json.loads(stack.script("advise", "--json", "--seconds", str(seconds)).ok().output)
    return {one["kind"]: one for one in found["advice"]}


@pytest.mark.release
def test_ordinary_use_gives_no_advice(stack: Stack) -> None:
    with used(stack):
        assert advice(stack, 10) == {}


@pytest.mark.release
def test_benchmark_compares_two_runs_and_leaves_nothing(stack: Stack) -> None:
    quick = ("--seconds", "0.5", "--rounds", "3", "--keys", "500")
    first = stack.script("benchmark", "--json", *quick).ok()
    before = stack.folder / "before.json"
    before.write_text(first.output)
    again = stack.script("benchmark", "--compare", str(before), *quick)
    assert again.code in (0, 10), again.told()
    again.says("requests/s", "noise")
    stack.script("benchmark", "--compare", str(before), *quick, "--size", "7").failed(65).says("value_bytes was 100 and is 7")
    client: Any = application_client(stack.access())
    assert client.dbsize() == 3000


@pytest.mark.full  # beside other tests, `advise` gets too little CPU time to find every problem
def test_planted_problems_are_found(stack: Stack) -> None:
    client: Any = application_client(stack.access())
    client.set("config:flags", "on")
    for part in range(50):
        client.hset("cart:everything", mapping={f"item:{part}:{number}": "z" * 1000 for number in range(1000)})
    for part in range(20):
        client.sadd("tags", *(f"tag-{part}-{number}" for number in range(1000)))
    with client.pipeline(transaction=False) as batch:
        for number in range(2500):
            batch.set(f"cache:product:{number}", "y" * 300)
        for number in range(6000):
            fields = {f"field{position}": position for position in range(12)}
            batch.hset(f"article:{number}", mapping={**fields, "title": "t" * 100})
        batch.execute()
    planted, found = {"large-key", "slow-command", "no-expiry", "encoding"}, dict[str, Any]()
    with used(stack, ("SMEMBERS", "tags")):
        for _ in range(3):  # `advise` throttles itself, so one run samples few keys on a busy machine
            found |= advice(stack, 30)
            if found.keys() >= planted:
                break
    assert found.keys() >= planted
    assert "cart:everything" in found["large-key"]["headline"]
    assert "SMEMBERS" in found["slow-command"]["headline"]
    assert "cache:product:*" in found["no-expiry"]["headline"]
    assert found["encoding"]["spec"] == {"parameters.hash-max-listpack-value": "128"}
    with used(stack, *[("GET", "config:flags")] * 8):  # by itself: HOTKEYS ranks keys by time, so the slow command would win
        assert "config:flags" in advice(stack, 30)["hot-key"]["headline"]
