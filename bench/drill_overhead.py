"""What recording every request costs the clients of a drill: the same clients with and without it."""

import os
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from bench.comparison import Comparison
from topologies.drills import steady_state
from topologies.drills.history import HistoryFile
from topologies.drills.load.client_containers import MAIN_OCTET, client_container
from topologies.drills.load.launcher import start_process
from topologies.drills.load.load_plan import Load, client_settings
from topologies.stack.inventory import Access
from topologies.throwaway.stack import throwaway_stack

SPEC = {"topology": "cluster", "shards": 3, "replicas": 1, "memory": {"maxmemory": "128mb"}, "replication": {"backlog": "16mb"}}
WARM_UP_SECONDS = 1.0
MEASURED_SECONDS = 5.0


def compare(rounds: int) -> list[Comparison]:
    """Seconds of processor time per 10,000 requests, as fast as answers come."""
    recorded: list[float] = []
    bare: list[float] = []
    with throwaway_stack(SPEC, "bench", "drill") as stack, tempfile.TemporaryDirectory() as folder:
        for number in range(rounds):
            for record in (True, False) if number % 2 else (False, True):
                cost = _client_seconds(stack.access, Load(rate=0, record=record), 2 * number + record, Path(folder))
                (recorded if record else bare).append(cost)
    return [
        Comparison(
            "clients of a drill, next to the same without recording", "s per 10,000 requests", tuple(recorded), tuple(bare), 1.1
        )
    ]


def _client_seconds(access: Access, load: Load, number: int, folder: Path) -> float:
    slots = steady_state.current_slots(steady_state.require_steady(access), access.inventory)
    settings = client_settings(access, replace(load), f"bench-{os.getpid():x}-{number}", slots)
    history = HistoryFile(folder / f"{number}.jsonl")
    container = client_container(access.inventory, "load", MAIN_OCTET)
    with history, start_process(settings.to_data(), history.append, container) as process:
        process.ask("start", origin=process.ask("clock")["now"])
        time.sleep(WARM_UP_SECONDS)
        before = process.ask("count")
        time.sleep(MEASURED_SECONDS)
        after = process.ask("count")
        process.ask("stop")
        process.ask("tidy", within=60)
    history.path.unlink()
    requests = int(after["operations"]) - int(before["operations"])
    return (float(after["cpu_seconds"]) - float(before["cpu_seconds"])) / requests * 10_000
