"""Time, CPU time and peak memory of a piece of work, wherever it runs: here, in a container or in a server.

CPU time and memory are those of the whole machine, which therefore must do nothing else. Linux only.
"""

import os
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.comparison import Comparison

SAMPLE_SECONDS = 0.05


@dataclass
class Usage:
    """`peak_megabytes` is the largest growth of all processes' own memory; the page cache does not count."""

    seconds: float = 0.0
    cpu_seconds: float = 0.0
    peak_megabytes: float = 0.0


@contextmanager
def measured(usages: list[Usage]) -> Iterator[Usage]:
    """Append what the block has used to `usages`."""
    usage, ended, at_start = Usage(), threading.Event(), _megabytes()

    def sample() -> None:
        while not ended.wait(SAMPLE_SECONDS):
            usage.peak_megabytes = max(usage.peak_megabytes, _megabytes() - at_start)

    sampler = threading.Thread(target=sample, daemon=True)
    sampler.start()
    began, cpu_at_start = time.perf_counter(), _cpu_seconds()
    try:
        yield usage
    finally:
        usage.seconds, usage.cpu_seconds = time.perf_counter() - began, _cpu_seconds() - cpu_at_start
        ended.set()
        sampler.join()
    usages.append(usage)


def seconds(usages: Sequence[Usage]) -> tuple[float, ...]:
    return tuple(usage.seconds for usage in usages)


def resources(name: str, ours: Sequence[Usage], peer: Sequence[Usage] = ()) -> list[Comparison]:
    """CPU time and peak memory, without targets."""
    cpu, peer_cpu = (tuple(usage.cpu_seconds for usage in side) for side in (ours, peer))
    memory, peer_memory = (tuple(max(usage.peak_megabytes, 1) for usage in side) for side in (ours, peer))
    return [Comparison(f"{name}: CPU time", "s", cpu, peer_cpu), Comparison(f"{name}: peak memory", "MB", memory, peer_memory)]


def _megabytes() -> float:
    kibibytes = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    return (int(kibibytes["AnonPages:"]) + int(kibibytes["Shmem:"])) * 1024 / 1e6


def _cpu_seconds() -> float:
    user, nice, system, _idle, _io_wait, irq, soft_irq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + soft_irq) / os.sysconf("SC_CLK_TCK")
