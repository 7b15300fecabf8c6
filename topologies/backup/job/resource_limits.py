"""What a backup may take from the machine: memory, disk, CPU, and how fast it reads snapshots, so that clients hardly notice it.

A server's child blocks when nobody reads from its pipe, and restic has nothing to do, so a slow reader slows both of them. Only
small portions keep the load even: a whole second's worth at once would occupy the processors like a backup without a limit.
"""

import contextlib
import ctypes
import os
import shutil
import struct
import sys
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from pathlib import Path

MEMORY_MIB = 1024
"""For the container of the agent, and of every job."""
SERVERS_PART, SERVERS_BYTES = 0.05, 10 << 30
"""What is left of a disk to the servers, which refuse all writes when it is full: this part, at most so many bytes."""
NICE = 9
"""An eighth of the usual weight. It counts within the agent's container, and on engines that cannot limit CPU shares."""
SLICE_NANOSECONDS = 100_000_000
SCHED_SETATTR = {"x86_64": 314, "aarch64": 274}
"""The number of this system call, for which Python has no function."""
PORTION_SECONDS = 0.004
"""Time that one portion takes at the allowed rate."""
LEAST_BYTES = 1 << 14
"""Servers send a snapshot in pieces of this size (PROTO_IOBUF_LEN)."""
CATCH_UP_SECONDS = 0.02
"""A late reader may catch up on this much; more would be a burst."""


def is_left_to_servers(folder: Path, factor: int = 1, more_bytes: int = 0) -> bool:
    """Whether less than their part (times `factor`) of the disk with `folder` is free, after `more_bytes` were written."""
    disk = shutil.disk_usage(folder)
    return disk.free - more_bytes < factor * min(SERVERS_PART * disk.total, SERVERS_BYTES)


def fitting(folder: Path, file_bytes: Sequence[int], memory_bytes: Sequence[int]) -> int:
    """How many of the first snapshots fit into `folder`, and together into half of the free memory; at least one."""
    spare = _available_memory_bytes() / 2
    sums = zip(accumulate(file_bytes), accumulate(memory_bytes), strict=True)
    return max(1, sum(memory <= spare and not is_left_to_servers(folder, 2, size) for size, memory in sums))


def _available_memory_bytes() -> int:
    kibibytes = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    return int(kibibytes.get("MemAvailable:", 0)) * 1024


def leave_processors_to_servers() -> None:
    """Let this thread, and what it starts, use only half of the processors, and yield there to any process that wakes up."""
    with contextlib.suppress(OSError):  # not every engine allows that
        processors = sorted(os.sched_getaffinity(0))
        os.sched_setaffinity(0, processors[-max(1, len(processors) // 2) :])
    yield_to_servers(NICE)


def yield_to_servers(nice: int = 0) -> None:
    """Let any process that wakes up interrupt this thread, and what it starts. Without `nice`, it keeps its share of the CPU.

    CPU shares are not enough: a server that wakes up would wait for the end of a time slice. Since Linux 6.12 it interrupts a
    process that has asked for a longer slice; SCHED_IDLE gives way only within its own container, and starves.
    """
    if sys.platform == "linux" and (call := SCHED_SETATTR.get(os.uname().machine)):
        # struct sched_attr: size, policy, flags, nice, priority, runtime (the slice), deadline, period, two limits
        request = struct.pack("IIQiIQQQII", 56, os.SCHED_BATCH, 0, nice, 0, SLICE_NANOSECONDS, 0, 0, 0, 0)
        ctypes.CDLL(None).syscall(call, 0, request, 0)  # a refusal changes nothing


@dataclass
class RateLimit:
    """The rate that all readers of one backup share. Safe to use from several threads."""

    bytes_per_second: int
    clock: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep
    _free: float = 0.0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @property
    def portion_bytes(self) -> int:
        """What a reader should read at once."""
        return max(LEAST_BYTES, int(self.bytes_per_second * PORTION_SECONDS))

    def took(self, size: int) -> None:
        """Count `size` bytes, and wait until the rate allows more."""
        with self._lock:
            now = self.clock()
            self._free = max(self._free, now - CATCH_UP_SECONDS) + size / self.bytes_per_second
            pause = self._free - now
        if pause > 0:
            self.sleep(pause)
