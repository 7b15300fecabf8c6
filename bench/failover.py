"""Time without writes, and lost writes, when a primary crashes or is lost; next to plain servers."""

import itertools
import statistics
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass
from threading import Event
from typing import Any

from redis import RedisError

from bench.comparison import Comparison
from bench.crash_targets import TAG, Target, our_stack, plain_servers
from bench.docker_run_cluster import docker
from topologies.drills.faults.process import FIND_SERVER
from topologies.util.waiting import wait_until

ENGINES = (("redis", "8.8"), ("valkey", "9.1"))
SIDES: dict[str, Callable[[Mapping[str, Any]], AbstractContextManager[Target]]] = {"plain": plain_servers, "ours": our_stack}
"""Plain servers start first: their subnets are fixed, and ours takes a free one."""
TARGET_SECONDS = {"cluster": 0.5, "sentinel": 1.0}
MORE_WITH_DATA_SECONDS = 0.5
CRASHES = 10
TINY = "tiny data"
ROUND_SECONDS = 12
"""Crashes that follow each other faster count as a crash loop, for Docker and for our nodes."""
KEYS, BATCH = 6_000_000, 1000
LARGE_KEYS, LARGE_BYTES = 21_000, 98_000
"""These bring the shard from 1 GB to 3 GB. They are zeros, which a plain server loads faster than real data."""
FILL = """
local words, value = {}, string.rep('x', 80)
for i = 1, ARGV[1] do words[2 * i - 1], words[2 * i] = KEYS[1] .. i, value end
redis.call('MSET', unpack(words))
"""
WRITE_PAUSE_SECONDS, RETRY_SECONDS = 0.001, 0.02
WAIT_SECONDS = 600
KILL, SEGFAULT, ASSERTION = "SIGKILL", "SIGSEGV", "failed assertion"
"""After the last two a server still reports the bug, and may test its memory and write a core dump."""
LOST = "lost container"
TIMEOUT_SECONDS = (5, 1)
"""After which a silent primary counts as down: the default, and a short one."""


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
    """Kill a primary's process at least ten times with tiny data, then `rounds` times with 1 GB and with 3 GB in its shard."""
    rows = []
    for engine, version in ENGINES:
        crashes = _measure(_fields(engine, version, scale), rounds, scale)
        for topology, seconds in TARGET_SECONDS.items():
            plain, ours = (crashes[topology, side] for side in SIDES)
            with_data = round(statistics.median(crash[0].seconds for crash in ours[TINY]) + MORE_WITH_DATA_SECONDS, 2)
            for data in ours:
                target = seconds if data == TINY else with_data
                rows += _rows(f"{engine} {version}, {topology}, {data}", ours[data], plain[data], target)
    return rows


def compare_bugs(rounds: int, scale: float) -> list[Comparison]:
    """Let a primary with 1 GB die of a segfault, and of a failed assertion."""
    rows = []
    for (engine, version), topology in itertools.product(ENGINES, TARGET_SECONDS):
        fields = {"topology": topology, **_fields(engine, version, scale)}
        with plain_servers(fields) as target:
            plain = _crash_by_bugs(target, rounds, scale)
        with our_stack(fields) as target:
            ours = _crash_by_bugs(target, rounds, scale)
        allowed = statistics.median(crash[0].seconds for crash in ours[TINY]) + MORE_WITH_DATA_SECONDS
        for cause in (SEGFAULT, ASSERTION):
            rows += _rows(f"{engine} {version}, {topology}, {scale:g} GB, {cause}", ours[cause], plain[cause], round(allowed, 2))
    return rows


def compare_lost(rounds: int) -> list[Comparison]:
    """Kill the container of a primary, and start it again only after writes have resumed."""
    rows = []
    for topology, timeout in itertools.product(TARGET_SECONDS, TIMEOUT_SECONDS):
        setting = {"cluster": "node_timeout_seconds", "sentinel": "down_after_seconds"}[topology]
        fields = {"topology": topology, "engine": {"version": "8.8"}, topology: {setting: timeout}}
        with plain_servers(fields) as plain, our_stack(fields) as ours:
            losses = [(_lose(ours), _lose(plain)) for _ in _paced(rounds)]
        our_losses, plain_losses = zip(*losses, strict=True)
        rows += _rows(f"{topology}, lost primary, timeout of {timeout} s", our_losses, plain_losses)
    return rows


def _fields(engine: str, version: str, scale: float) -> dict[str, Any]:
    return {
        "engine": {"name": engine, "version": version},
        "memory": {"maxmemory": f"{256 + 3500 * scale:.0f}mb"},
        "parameters": {"enable-debug-command": "yes"},
    }


def _crash_by_bugs(target: Target, rounds: int, scale: float) -> dict[str, list[Crash]]:
    """Return the crashes by cause, and under `TINY` the kills without data that they are compared with."""
    crashes = {TINY: [_crash(target) for _ in _paced(rounds)]}
    await_replicas(target)
    add_small_keys(target, round(KEYS * scale))
    for cause in (SEGFAULT, ASSERTION):
        time.sleep(ROUND_SECONDS)
        crashes[cause] = [_crash(target, cause) for _ in _paced(rounds)]
    return crashes


def _lose(target: Target) -> Crash:
    crash = _crash(target, LOST)
    docker("start", *target.containers.values())
    await_replicas(target)
    return crash


def _measure(fields: Mapping[str, Any], rounds: int, scale: float) -> dict[tuple[str, str], dict[str, list[Crash]]]:
    """Return the crashes by topology and side, and then by the amount of data."""
    with ExitStack() as held:
        lives = {(topology, side): held.enter_context(ExitStack()) for side in SIDES for topology in TARGET_SECONDS}
        targets = {case: life.enter_context(SIDES[case[1]]({"topology": case[0], **fields})) for case, life in lives.items()}
        crashes: dict[tuple[str, str], dict[str, list[Crash]]] = {case: {TINY: []} for case in targets}
        for _ in _paced(max(rounds, CRASHES)):
            for case, target in targets.items():
                crashes[case][TINY].append(_crash(target))
                await_replicas(target)
        for case, target in targets.items():
            with lives[case]:  # removed at once, so that its recovery does not slow down the next one
                for gigabytes, fill, keys in ((1, add_small_keys, KEYS), (3, _add_large_keys, LARGE_KEYS)):
                    await_replicas(target)
                    fill(target, round(keys * scale))
                    crashes[case][f"{gigabytes * scale:g} GB"] = [_crash(target) for _ in _paced(rounds)]
    return crashes


def _paced(rounds: int) -> Iterator[None]:
    next_round = 0.0
    for _ in range(rounds):
        time.sleep(max(0, next_round - time.monotonic()))
        next_round = time.monotonic() + ROUND_SECONDS
        yield


def _rows(name: str, ours: Sequence[Crash], plain: Sequence[Crash], target: float | None = None) -> list[Comparison]:
    clients = dict(zip(("ours", "ours through the endpoint"), zip(*ours, strict=True), strict=False))
    everyone = clients | {"plain": tuple(crash[0] for crash in plain)}
    seconds = {client: tuple(outage.seconds for outage in outages) for client, outages in everyone.items()}
    lost = {client: tuple(outage.lost for outage in outages) for client, outages in everyone.items()}
    return [
        Comparison(f"{name}: no writes, next to plain servers", "s", seconds["ours"], seconds["plain"]),
        *(Comparison(f"{name}, {client}: no writes", "s", seconds[client], target=target) for client in clients),
        *(Comparison(f"{name}, {client}: lost", "writes", lost[client]) for client in everyone),
    ]


def _crash(target: Target, cause: str = KILL) -> Crash:
    await_replicas(target)
    writers = [Writer(target, target.primary), *([Writer(target, lambda: str(target.endpoint))] if target.endpoint else [])]
    stop = Event()
    with ThreadPoolExecutor() as pool:
        outages = [pool.submit(writer.run, stop) for writer in writers]
        try:
            _await_writes(writers)
            before = _run_id(target)
            _end_primary(target, cause)
            _await_writes(writers)
        finally:
            stop.set()
    if _run_id(target) == before:
        raise RuntimeError("the primary was not killed")
    return [outage.result() for outage in outages]


def _end_primary(target: Target, cause: str) -> None:
    address = target.primary()
    if cause == ASSERTION:
        with suppress(RedisError), target.connect(address) as client:
            client.execute_command("DEBUG", "ASSERT")
    elif cause == LOST:
        docker("kill", target.containers[address])
    else:
        docker("exec", target.containers[address], "sh", "-c", f"kill -{cause[3:]} $({FIND_SERVER})", check=False)


def _run_id(target: Target) -> str:
    with target.connect(target.primary(), seconds=WAIT_SECONDS) as client:
        return str(client.info("server")["run_id"])


def _await_writes(writers: Sequence[Writer]) -> None:
    now = time.monotonic()
    wait_until("writes", lambda: None if all(writer.last_sent > now for writer in writers) else "refused", WAIT_SECONDS)


def await_replicas(target: Target) -> None:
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


def add_small_keys(target: Target, keys: int) -> None:
    with target.connect(target.primary(), seconds=WAIT_SECONDS) as client:
        for batch in range(keys // BATCH):
            client.eval(FILL, 1, f"{TAG}:{batch}:", BATCH)
            if batch % 100 == 0:
                client.wait(target.replicas, 0)


def _add_large_keys(target: Target, keys: int) -> None:
    with target.connect(target.primary(), seconds=WAIT_SECONDS) as client:
        for number in range(keys):
            client.setrange(f"{TAG}:large:{number}", LARGE_BYTES, "x")
