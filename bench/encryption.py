"""What TLS costs: a cluster with `tls: required`, next to the same one without, in turns."""

import time
from statistics import median
from typing import Any

from bench.backups import backups_of
from bench.comparison import Comparison
from bench.provisioning import forming_seconds
from bench.pulumi_stack import pulumi_stack
from bench.resharding import SPEC, fill, move_slots
from topologies.backup.job.protocol import Create
from topologies.backup.job.run_job import run_job
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields, text
from topologies.stack.inventory import Access
from topologies.tuning.benchmark import measure as benchmark
from topologies.tuning.benchmark.result import LoadSettings

VALUE_BYTES = 500
"""With the 200,000 keys of the comparison `reshard`: 100 MB for the backup."""
LOAD = LoadSettings(connections=24, rate=0, read_share=0.8, value_bytes=100, keys=10_000, processes=1, seconds=3)
LOAD_ROUNDS = 3
FIGURES = {
    "up": "s",
    "forming a cluster": "s",
    "requests": "requests/s",
    "p50": "ms",
    "p99": "ms",
    "processor time of the servers per request": "µs",
    "moving slots": "keys/s",
    "backup": "MB/s",
}


def compare(rounds: int) -> list[Comparison]:
    """Every figure with TLS, and without as the peer."""
    measured: dict[str, list[dict[str, float]]] = {"off": [], "required": []}
    for _ in range(rounds):
        for mode, found in measured.items():
            found.append({"forming a cluster": forming_seconds(mode), **_figures({**SPEC, "tls": mode})})
    return [Comparison(f"{name} with TLS, next to plaintext", unit, *_pair(measured, name)) for name, unit in FIGURES.items()]


def _pair(measured: dict[str, list[dict[str, float]]], name: str) -> tuple[tuple[float, ...], tuple[float, ...]]:
    encrypted, plain = (tuple(one[name] for one in measured[mode]) for mode in ("required", "off"))
    return encrypted, plain


def _figures(spec: dict[str, Any]) -> dict[str, float]:
    with pulumi_stack("tls", spec) as stack:
        before = server_work(stack.access)
        load = benchmark.run(stack.access, LOAD, LOAD_ROUNDS, lambda _round: None)
        seconds, commands = (after - earlier for after, earlier in zip(server_work(stack.access), before, strict=True))
        fill(stack.access, VALUE_BYTES)
        return {
            "up": stack.up_seconds,
            "requests": median(load.values("requests_per_second")),
            "p50": median(load.values("p50_ms")),
            "p99": median(load.values("p99_ms")),
            "processor time of the servers per request": seconds / commands * 1e6,
            "backup": _backup_speed(stack.access),
            "moving slots": move_slots(stack.access),
        }


def server_work(access: Access) -> tuple[float, int]:
    """Processor seconds of all servers so far, and the commands that they executed."""
    with Fleet(access, access.inventory.data_nodes) as fleet:
        answers = [info_fields(text(link.ask("INFO", "all"))) for link in fleet.links.values()]
    seconds = sum(float(one["used_cpu_user"]) + float(one["used_cpu_sys"]) for one in answers)
    return seconds, sum(int(one["total_commands_processed"]) for one in answers)


def _backup_speed(access: Access) -> float:
    with backups_of(access) as backups:
        began = time.perf_counter()
        manifest = run_job(backups, Create())
        return manifest.bytes / 1e6 / (time.perf_counter() - began)
