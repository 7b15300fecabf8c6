"""A Sentinel stack and its standby on two Docker engines: what a planned and a forced promotion cost a client that writes.

usage, as root: python -m bench.standby [--rounds N] [--megabytes N]
"""

import os
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import Any

import redis

from bench.comparison import Comparison
from tests.live.two_sites import HANG_SECONDS, SOURCE, STANDBY, Sites, promote, two_sites
from tests.waiting import wait_until
from topologies.commands._command import run
from topologies.errors import CheckFailed, ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.servers.application_client import application_client, primary_name
from topologies.servers.node_connections import node_client
from topologies.stack.inventory import Access

PAUSE_SECONDS = 0.002
WARM_UP_SECONDS = 1.0


@contextmanager
def writer(access: Access, node: str) -> Iterator[dict[str, float]]:
    """Writes new keys to a node, whether it takes them or not. Yields when each was acknowledged."""
    acknowledged, stop = dict[str, float](), Event()

    def write() -> None:
        with node_client(access, access.inventory.node(node), "app") as client:
            while not stop.wait(PAUSE_SECONDS):
                try:
                    client.set(key := f"{access.inventory.stack}:{time.time_ns()}", "")
                except redis.RedisError:  # the gap is what is measured
                    continue
                acknowledged[key] = time.monotonic()

    with ThreadPoolExecutor(1) as pool:
        job = pool.submit(write)
        try:
            yield acknowledged
        finally:
            stop.set()
        job.result()


def move_writes_back(sites: Sites) -> None:
    source = sites.source.access()
    if not observe_stack(sites.standby.access()).is_standby:
        if not observe_stack(source).is_standby:
            wait_until(
                "the source",
                lambda: "" if all(node.reachable and not node.loading for node in observe_stack(source).nodes) else "down",
                HANG_SECONDS,
            )
            promote(sites.standby)
        promote(sites.source)
    sites.wait_in_sync()


def promotion(sites: Sites, is_forced: bool) -> tuple[float, float]:
    """Returns the seconds without writes (from the command, if forced), and the seconds of lost writes."""
    move_writes_back(sites)
    source, standby = sites.source.access(), sites.standby.access()
    with writer(source, primary_name(source)) as before, writer(standby, "node-1") as after:
        time.sleep(WARM_UP_SECONDS)
        if is_forced:
            sites.machines.tell("lose", "1")
        began = time.monotonic()
        promote(sites.standby, *(["--accept-loss"] if is_forced else []))
    if is_forced:  # also after the last round: a lost host cannot be removed cleanly
        sites.machines.tell("restart", "1")
    client: Any = application_client(standby)
    kept = [at for at, value in zip(before.values(), client.mget(list(before)), strict=True) if value is not None]
    if not is_forced and len(kept) < len(before):
        raise CheckFailed(f"a planned promotion lost {len(before) - len(kept)} writes")
    last = max(before.values())
    return min(after.values()) - (began if is_forced else last), last - max(kept)


def compare(sites: Sites, rounds: int, megabytes: int) -> list[Comparison]:
    client = application_client(sites.source.access())
    for batch in range(megabytes):
        client.mset({f"filler:{batch}:{number}": os.urandom(1000) for number in range(1000)})
    pauses, _ = zip(*(promotion(sites, is_forced=False) for _ in range(rounds)), strict=True)
    waits, losses = zip(*(promotion(sites, is_forced=True) for _ in range(rounds)), strict=True)
    return [
        Comparison("planned promotion: writes pause", "s", pauses, target=1),
        Comparison("forced promotion: from the command until writes", "s", waits, target=5),
        Comparison("writes lost with the site", "s", losses, target=1),
    ]


def main(rounds: int = 1, megabytes: int = 20) -> ExitCode:
    """Print minimum, median and maximum of each figure, and its target."""
    with tempfile.TemporaryDirectory() as folder, two_sites(Path(folder), SOURCE, STANDBY) as sites:
        figures = compare(sites, rounds, megabytes)
    for figure in figures:
        print(*filter(None, figure.cells), sep="; ")
    return ExitCode.OK if all(figure.is_met for figure in figures) else ExitCode.MISSED


if __name__ == "__main__":
    run(main)
