"""Restarts and replaces every node of a cluster by `pulumi up`, under writes: for how long does a shard refuse them?"""

import itertools
import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bench.comparison import Comparison
from bench.pulumi_stack import PulumiStack, pulumi_stack
from topologies.docker.engine.docker_client import docker_client
from topologies.drills import steady_state
from topologies.drills.events import Operation
from topologies.drills.history import HistoryFile, read_history
from topologies.drills.judge.checker import read_through
from topologies.drills.judge.lost_writes import WriteLedger
from topologies.drills.judge.verdict import SECOND
from topologies.drills.load.client_containers import MAIN_OCTET, client_container
from topologies.drills.load.launcher import start_process
from topologies.drills.load.load_plan import Load, client_settings
from topologies.servers.application_client import application_client
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access

BASE_IMAGE = "redis-topologies/node:redis-8.0"
OTHER_IMAGE = "redis-topologies-bench:{}"
MEGABYTES = 300
VALUE_BYTES = 1000
BATCH = 500
SETTLE_SECONDS = 2.0
FINAL_READ_SECONDS = 120.0
SPEC: dict[str, Any] = {
    "topology": "cluster",
    "shards": 3,
    "replicas": 1,
    "engine": {"name": "redis", "version": "8.0", "image": OTHER_IMAGE.format(0)},
    "memory": {"maxmemory": "256mb"},
    "parameters": {"tcp-backlog": 511},
}
LOAD = Load(clients=12, rate=1200, read_every=0)


def compare(rounds: int) -> list[Comparison]:
    """The longest time between two acknowledged writes of any shard, and acknowledged writes that were lost."""
    restarts: list[float] = []
    replacements: list[float] = []
    lost: list[float] = []
    with _images(rounds + 1), pulumi_stack("rolling", SPEC) as stack:
        _fill(stack.access)
        for number in range(1, rounds + 1):
            for gaps, change in (
                (restarts, {"parameters.tcp-backlog": str(511 + number)}),
                (replacements, {"engine.image": OTHER_IMAGE.format(number)}),
            ):
                gap, missing = _change_under_load(stack, change)
                gaps.append(gap)
                lost.append(float(missing))
    return [
        Comparison("rolling restart, longest gap of a shard", "s", tuple(restarts), target=0.15),
        Comparison("rolling replacement, longest gap of a shard", "s", tuple(replacements), target=0.15),
        Comparison("acknowledged writes lost in both", "writes", tuple(lost), target=0),
    ]


@contextmanager
def _images(count: int) -> Iterator[None]:
    """Images with the same content and other labels, so that going from one to the next replaces every node."""
    engine, names = docker_client(LOCAL_HOST), [OTHER_IMAGE.format(number) for number in range(count)]
    with tempfile.TemporaryDirectory() as folder:
        for number, name in enumerate(names):
            (Path(folder) / "Dockerfile").write_text(f"FROM {BASE_IMAGE}\nLABEL number={number}\n")
            engine.images.build(path=folder, tag=name, rm=True, network_mode="none")
    try:
        yield
    finally:
        for name in names:
            engine.images.remove(name, force=True)


def _fill(access: Access) -> None:
    client: Any = application_client(access)
    for first in range(0, MEGABYTES * 2**20 // VALUE_BYTES, BATCH):
        pipeline = client.pipeline()
        for number in range(first, first + BATCH):
            pipeline.set(f"data:{number}", os.urandom(VALUE_BYTES))
        pipeline.execute()
    client.close()


def _change_under_load(stack: PulumiStack, change: dict[str, str]) -> tuple[float, int]:
    """Seconds of the longest gap from the start of `pulumi up` on, and the number of acknowledged writes that are gone."""
    access = stack.access
    slots = steady_state.current_slots(steady_state.require_steady(access), access.inventory)
    settings = client_settings(access, LOAD, f"rolling-{time.monotonic_ns():x}", slots)
    with tempfile.TemporaryDirectory() as folder:
        history = HistoryFile(Path(folder) / "history.jsonl")
        container = client_container(access.inventory, "load", MAIN_OCTET)
        with history, start_process(settings.to_data(), history.append, container) as process:
            origin = process.ask("clock")["now"]
            process.ask("start", origin=origin)
            time.sleep(SETTLE_SECONDS)
            since = int(process.ask("clock")["now"] - origin)
            for name, value in change.items():
                stack.pulumi("config", "set", name, value)
            stack.up()
            time.sleep(SETTLE_SECONDS)
            process.ask("stop", within=30)
            process.ask("audit", within=FINAL_READ_SECONDS * 10, seconds=FINAL_READ_SECONDS)
            process.ask("tidy", within=FINAL_READ_SECONDS)
        ledger = WriteLedger()
        read_through(read_history(history.path), [ledger])
        gap = _longest_gap(history.path, {lane.lane: lane.shard or 1 for lane in settings.lanes}, since)
    return gap, ledger.counts.lost + ledger.counts.unread


def _longest_gap(history: Path, shard_of: dict[int, int], since: int) -> float:
    ends: dict[int, list[int]] = {}
    for record in read_history(history):
        if isinstance(record, Operation) and record.kind == "write" and record.outcome == "ok" and record.end >= since:
            ends.setdefault(shard_of[record.lane], []).append(record.end)
    return max(after - before for times in ends.values() for before, after in itertools.pairwise(sorted(times))) / SECOND
