"""A plain Redis under load moves into a cluster, and back: nothing is lost or made twice, and writes hardly pause."""

import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest
import redis

from tests.conftest import FIGURE
from tests.live.faults import server_process
from tests.live.harness import ROOT, Result, Stack
from tests.live.ledger import plain_client
from tests.live.lifecycle import Record
from tests.live.migrating import PASSWORD, migrate
from tests.live.moving_load import MovingLoad
from tests.live.plain_source import PlainSource, plain_source
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.migration.record import read_record, write_record
from topologies.migration.relay import TO_STACK, relay_containers
from topologies.migration.source_writes import source_writes

pytestmark = pytest.mark.live

SPEC: dict[str, Any] = {
    "topology": "cluster", "shards": 3, "replicas": 1,
    "memory": {"maxmemory": "200mb"}, "replication": {"backlog": "16mb", "replica_buffer": "64mb"},
}  # fmt: skip
SILENT_SECONDS, FAILURE_AFTER_SECONDS = 30, 2
KEYS = int(os.environ.get("MIGRATED_KEYS", "100000"))
IS_PROOF = KEYS >= 1_000_000
"""What the guide promises, for a machine that does nothing else."""
LOAD, MOST_PAUSE_SECONDS = ({"rate": 10_000, "batch": 20}, 1.0) if IS_PROOF else ({}, 2.5)
"""How much applications write, and how long they may pause. Other tests run on the same processors."""


@pytest.fixture
def stack(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:
    with running_stack("move", SPEC, tmp_path_factory.mktemp("move"), pytestconfig) as made:
        yield made


@pytest.fixture
def source() -> Iterator[PlainSource]:
    with plain_source(password=PASSWORD) as made:
        made.fill(KEYS)
        yield made


def break_off_cut_over(stack: Stack) -> None:
    """Leave what a cut-over leaves that is killed when the source refuses writes, and the stack is not open yet."""
    record = read_record(stack.name)
    assert record
    with source_writes(record.source) as writes:
        write_record(stack.name, record.with_users(writes.read_users()))
        writes.refuse()


@pytest.mark.timed
def test_a_plain_redis_moves_into_a_cluster_and_back(stack: Stack, source: PlainSource, record_property: Record) -> None:
    access = stack.access()
    with MovingLoad([source.client, lambda: plain_client(access)], "moving", **LOAD) as load:
        migrate(stack, "plan", "--from", source.url).ok().says("standalone", "cluster client")
        began = time.monotonic()
        ran = migrate(stack, "run", "--from", source.url).ok()
        record_property(FIGURE, f"copied in {time.monotonic() - began:.1f} s")
        assert PASSWORD not in ran.text
        there = json.loads(migrate(stack, "cut-over", "--json").ok().output)
        record_property(FIGURE, f"cut-over: {there['seconds']:.3f} s, for applications {load.longest_pause:.3f} s")
        record_property(FIGURE, f"{len(load.ledger.acknowledged) / (time.monotonic() - began):,.0f} writes/s")
        assert there["seconds"] < MOST_PAUSE_SECONDS
        assert there["keys"] >= KEYS
        with source.client() as client, pytest.raises(redis.exceptions.NoPermissionError):
            client.set("late", 1)
        if not IS_PROOF:
            return_and_move_again(stack, source, load, record_property)
    assert len(load.ledger.acknowledged) > 2000
    assert load.problems(plain_client(access)) == []
    migrate(stack, "confirm").ok()
    stack.script("status").ok()


def return_and_move_again(stack: Stack, source: PlainSource, load: MovingLoad, record_property: Record) -> None:
    """The second time, the cut-over is interrupted at its worst moment, and the source has to accept writes again."""
    load.longest_pause = 0
    back = json.loads(migrate(stack, "back", "--json").ok().output)
    record_property(FIGURE, f"return: {back['seconds']:.3f} s, for applications {load.longest_pause:.3f} s")
    assert back["seconds"] < 2 * MOST_PAUSE_SECONDS
    migrate(stack, "run", "--from", source.url).ok()
    break_off_cut_over(stack)
    migrate(stack, "run", "--from", source.url).ok()
    with source.client() as client:
        client.set("late", 1)
    migrate(stack, "cut-over").ok()


@pytest.mark.full
def test_interrupted_at_any_moment_it_goes_on(
    stack: Stack, source: PlainSource, record_property: Record, pytestconfig: pytest.Config
) -> None:
    """`kill -9` and Ctrl-C at random instants: the same command always succeeds then, and applications lose nothing."""
    access, chance, said = stack.access(), random.Random(7), []  # noqa: S311 - a seed repeats it
    steps = [("run", "--from", source.url), ("cut-over",), ("back",)]
    number = 0
    with MovingLoad([source.client, lambda: plain_client(access)], "killed") as load:
        for number in range(max(3, pytestconfig.getoption("--kills") // 2)):
            command, *options = steps[number % len(steps)]
            how, seconds = chance.choice((signal.SIGKILL, signal.SIGINT)), chance.uniform(2, 15)
            if interrupted(stack, seconds, how, command, *options):
                again = migrate(stack, command, *options).ok()
                said.append(f"{command}, {how.name} after {seconds:.1f} s: {again.text.strip().splitlines()[0]}")
    record_property(
        FIGURE,
        f"interrupted {len(said)} times, {len(load.ledger.acknowledged):,} writes, longest pause {load.longest_pause:.1f} s",
    )
    print("\n".join(said))
    is_at_stack = number % len(steps) == 1
    assert load.problems(plain_client(access) if is_at_stack else source.client(decode_responses=True)) == []


def interrupted(stack: Stack, seconds: float, how: signal.Signals, command: str, *options: str) -> bool:
    """Start a command, and send it a signal after some time; returns False when it had ended before."""
    words = [sys.executable, "scripts/migrate.py", command, "--stack", stack.name, *options]
    env = stack.env | {"REDIS_SOURCE_PASSWORD": PASSWORD}
    process = subprocess.Popen(words, env=env, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        return process.wait(seconds) != 0
    except subprocess.TimeoutExpired:
        process.send_signal(how)
        process.wait(60)
        return True


def begin_again(pool: ThreadPoolExecutor, stack: Stack, origin: PlainSource) -> Future[Result]:
    """Start a copy from the beginning; returns when it has connected to the source."""

    def relays() -> set[str]:
        return {str(container.id) for container in relay_containers(stack.name, TO_STACK).values()}

    before = relays()
    running = pool.submit(migrate, stack, "run", "--again", "--from", origin.url)
    wait_until("the copy", lambda: "" if relays() - before else "no new relay", 60)
    time.sleep(FAILURE_AFTER_SECONDS)
    return running


def fail_over(stack: Stack, _: PlainSource) -> None:
    os.kill(server_process(stack, "node-1-1"), signal.SIGKILL)


def break_network(_: Stack, source: PlainSource) -> None:
    """Applications go on writing, more than the source keeps for a replica that comes back."""
    with source.without_relays():
        with source.client() as client:
            client.client_kill_filter(_type="replica")
        time.sleep(SILENT_SECONDS)


def crash(_: Stack, source: PlainSource) -> None:
    with source.client() as client, contextlib.suppress(redis.ConnectionError):
        client.execute_command("DEBUG", "CRASH-AND-RECOVER", 3000)


@pytest.mark.full
def test_failures_of_servers_and_of_the_network_only_cost_time(stack: Stack, record_property: Record) -> None:
    """Each happens during a copy: it goes on, or says that it starts again."""
    access = stack.access()
    durable = ("--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes")
    with plain_source(*durable, "--repl-backlog-size", "256kb", password=PASSWORD) as origin:
        origin.fill(KEYS)
        places = [origin.client, lambda: plain_client(access)]
        with MovingLoad(places, "trouble") as load, ThreadPoolExecutor(1) as pool:
            for fail in (fail_over, break_network, crash):
                running = begin_again(pool, stack, origin)
                fail(stack, origin)
                said = [line for line in running.result().ok().errors.splitlines() if "again" in line or "going on" in line]
                record_property(FIGURE, f"{fail.__name__}: {'; '.join(said)}")
            migrate(stack, "cut-over").ok()
        assert load.problems(plain_client(access)) == []
