"""Time without writes, and lost writes, when only the process of a primary is killed; next to plain servers."""

import itertools
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass
from threading import Event
from typing import Any

from redis import RedisError

from bench.comparison import Comparison
from bench.crash_targets import TAG, Target, our_stack, plain_servers
from bench.docker_run_cluster import docker
from topologies.drills.faults.process import FIND_SERVER
from topologies.waiting import wait_until

ENGINES = (("redis", "8.8"), ("valkey", "9.1"))
SIDES: dict[str, Callable[[Mapping[str, Any]], AbstractContextManager[Target]]] = {"ours": our_stack, "plain": plain_servers}
TARGET_SECONDS = {"cluster": 0.5, "sentinel": 1.0}
MORE_WITH_DATA_SECONDS = 0.5
CRASHES = 10
ROUND_SECONDS = 12
"""Crashes that follow each other faster count as a crash loop, for Docker and for our nodes."""
KEYS, BATCH = 6_000_000, 1000
FILL = """
local words, value = {}, string.rep('x', 80)
for i = 1, ARGV[1] do words[2 * i - 1], words[2 * i] = KEYS[1] .. i, value end
redis.call('MSET', unpack(words))
"""
WRITE_PAUSE_SECONDS, RETRY_SECONDS = 0.001, 0.02
WAIT_SECONDS = 600


@dataclass(frozen=True)
class Outage:
    seconds: float
    lost: int


Crash = list[Outage]
"""What a client saw that asks for the primary, and then one of the endpoint, if there is one."""


class Writer:
    """Adds numbers to a set, one at a time. After an error it looks up the address again."""

    def __init__(self, target: Target, find_address: Callable[[], str]) -> None:
        self._target, self._find_address = target, find_address
        self.last_sent = 0.0
        """When the last acknowledged write was sent."""

    def run(self, stop: Event) -> Outage:
        key, numbers = f"{TAG}:{id(self)}:{time.time_ns()}", itertools.count()
        acknowledged: dict[str, float] = {}
        while not stop.is_set():
            try:
                with self._target.connect(self._find_address()) as client:
                    while not stop.wait(WRITE_PAUSE_SECONDS):
                        number, sent = str(next(numbers)), time.monotonic()
                        client.sadd(key, number)
                        acknowledged[number], self.last_sent = time.monotonic(), sent
            except RedisError:
                stop.wait(RETRY_SECONDS)
        with self._target.connect(self._find_address(), seconds=WAIT_SECONDS) as client:
            lost = acknowledged.keys() - client.smembers(key)
        return Outage(max(after - before for before, after in itertools.pairwise(acknowledged.values())), len(lost))


def compare(rounds: int, scale: float) -> list[Comparison]:
    """At least ten crashes with tiny data, then one with six million keys in the shard."""
    return [found for name, version in ENGINES for found in _compare(name, version, max(rounds, CRASHES), round(KEYS * scale))]


def _compare(engine: str, version: str, rounds: int, keys: int) -> list[Comparison]:
    fields = {"engine": {"name": engine, "version": version}, "memory": {"maxmemory": f"{256 + keys // 5000}mb"}}
    with ExitStack() as held:
        lives = {(topology, side): held.enter_context(ExitStack()) for topology in TARGET_SECONDS for side in SIDES}
        targets = {case: life.enter_context(SIDES[case[1]]({"topology": case[0], **fields})) for case, life in lives.items()}
        tiny: dict[tuple[str, str], list[Crash]] = {case: [] for case in targets}
        large = {}
        for _ in range(rounds):
            next_round = time.monotonic() + ROUND_SECONDS
            for case, target in targets.items():
                tiny[case].append(_crash(target))
                _await_replicas(target)
            time.sleep(max(0, next_round - time.monotonic()))
        for case, target in targets.items():
            with lives[case]:  # removed at once, so that its recovery does not slow down the next one
                _fill(target, keys)
                large[case] = [_crash(target)]
    return [
        found
        for data, crashes, more in (("tiny data", tiny, 0), (f"{keys:,} keys", large, MORE_WITH_DATA_SECONDS))
        for topology, seconds in TARGET_SECONDS.items()
        for found in _rows(
            f"{engine} {version}, {topology}, {data}", crashes[topology, "ours"], crashes[topology, "plain"], seconds + more
        )
    ]


def _rows(name: str, ours: Sequence[Crash], plain: Sequence[Crash], target: float) -> list[Comparison]:
    clients = dict(zip(("ours", "ours through the endpoint"), zip(*ours, strict=True), strict=False))
    rows = []
    for client, outages in (clients | {"plain": tuple(crash[0] for crash in plain)}).items():
        seconds, lost = tuple(outage.seconds for outage in outages), tuple(outage.lost for outage in outages)
        rows.append(Comparison(f"{name}, {client}: no writes", "s", seconds, target=target if client in clients else None))
        rows.append(Comparison(f"{name}, {client}: lost", "writes", lost))
    return rows


def _crash(target: Target) -> Crash:
    _await_replicas(target)
    writers = [Writer(target, target.primary), *([Writer(target, lambda: str(target.endpoint))] if target.endpoint else [])]
    stop = Event()
    with ThreadPoolExecutor() as pool:
        outages = [pool.submit(writer.run, stop) for writer in writers]
        try:
            _await_writes(writers)
            before = _run_id(target)
            docker("exec", target.containers[target.primary()], "sh", "-c", f"kill -KILL $({FIND_SERVER})", check=False)
            _await_writes(writers)
        finally:
            stop.set()
    if _run_id(target) == before:
        raise RuntimeError("the primary was not killed")
    return [outage.result() for outage in outages]


def _run_id(target: Target) -> str:
    with target.connect(target.primary(), seconds=WAIT_SECONDS) as client:
        return str(client.info("server")["run_id"])


def _await_writes(writers: Sequence[Writer]) -> None:
    now = time.monotonic()
    wait_until("writes", lambda: None if all(writer.last_sent > now for writer in writers) else "refused", WAIT_SECONDS)


def _await_replicas(target: Target) -> None:
    def problem() -> str | None:
        try:
            with target.connect(target.primary()) as client:
                client.incr(f"{TAG}:probe")
                if client.wait(target.replicas, 100) < target.replicas:
                    return "a replica is behind"
            is_rewriting = any(target.connect(address).info()["aof_rewrite_in_progress"] for address in target.containers)
        except RedisError as error:
            return str(error)
        return "a node rewrites its files" if is_rewriting else None

    wait_until("replicas in sync", problem, WAIT_SECONDS)


def _fill(target: Target, keys: int) -> None:
    with target.connect(target.primary(), seconds=WAIT_SECONDS) as client:
        for batch in range(keys // BATCH):
            client.eval(FILL, 1, f"{TAG}:{batch}:", BATCH)
            if batch % 100 == 0:
                client.wait(target.replicas, 0)
