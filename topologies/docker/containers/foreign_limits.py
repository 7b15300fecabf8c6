"""Finds the limits that `docker update` has put on a container, and for which the spec has no value.

Docker cannot unset most of them on an existing container. They get a value that limits nothing, which counts as unset.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from topologies.util.byte_sizes import MIB

DEFAULT_CPU_SHARES = 1024
DEFAULT_CPU_PERIOD = 100_000
DEFAULT_BLOCK_IO_WEIGHT = 500
UNLIMITED = -1
FOREIGN_LIMITS = ("CPUs", "CPU set", "CPU shares", "process ids", "memory reservation", "swap", "block I/O weight")


@dataclass(frozen=True)
class ForeignLimit:
    """`name` is one of FOREIGN_LIMITS. `lifting` are the fields for Docker's API that end the limit."""

    name: str
    value: str
    lifting: Mapping[str, Any]


def foreign_limits(api: Any, inspection: Mapping[str, Any], has_cpu_limit: bool) -> list[ForeignLimit]:
    """With `has_cpu_limit`, the spec decides the number of CPUs. Podman is not asked, because it sets such limits itself."""
    host = inspection["HostConfig"]
    limits = list(_plain_limits(host))
    has_cpus = bool(host.get("NanoCpus")) and not has_cpu_limit
    has_swap = bool(host.get("Memory")) and host.get("MemorySwap", host["Memory"]) != host["Memory"]
    if has_cpus or has_swap or host.get("CpusetCpus"):  # rare, and the request is slow
        limits += _limits_on(api.info(), host, has_cpus, has_swap)
    return [] if limits and api.is_podman else limits


def _plain_limits(host: Mapping[str, Any]) -> Iterator[ForeignLimit]:
    if (quota := host.get("CpuQuota") or 0) > 0:
        yield ForeignLimit("CPUs", f"{quota / (host.get('CpuPeriod') or DEFAULT_CPU_PERIOD):g}", {"CpuQuota": UNLIMITED})
    if (shares := host.get("CpuShares")) not in (None, 0, DEFAULT_CPU_SHARES):
        yield ForeignLimit("CPU shares", str(shares), {"CpuShares": DEFAULT_CPU_SHARES})
    if (pids := host.get("PidsLimit") or 0) > 0:
        yield ForeignLimit("process ids", str(pids), {"PidsLimit": UNLIMITED})
    if (reservation := host.get("MemoryReservation") or 0) > 0:
        yield ForeignLimit("memory reservation", f"{reservation // MIB} MB", {"MemoryReservation": UNLIMITED})
    if (weight := host.get("BlkioWeight")) not in (None, 0, DEFAULT_BLOCK_IO_WEIGHT):
        yield ForeignLimit("block I/O weight", str(weight), {"BlkioWeight": DEFAULT_BLOCK_IO_WEIGHT})


def _limits_on(info: Mapping[str, Any], host: Mapping[str, Any], has_cpus: bool, has_swap: bool) -> Iterator[ForeignLimit]:
    """The limits that depend on the machine, which `docker info` describes."""
    cpus = info["NCPU"]
    if has_cpus and host["NanoCpus"] < cpus * 10**9:
        yield ForeignLimit("CPUs", f"{host['NanoCpus'] / 10**9:g}", {"NanoCpus": cpus * 10**9})
    if host.get("CpusetCpus") and _size_of(host["CpusetCpus"]) < cpus:
        yield ForeignLimit("CPU set", host["CpusetCpus"], {"CpusetCpus": f"0-{cpus - 1}"})
    if has_swap and info.get("SwapLimit"):  # on other kernels, Docker stores -1 for every container
        swap = "unbounded" if host["MemorySwap"] == UNLIMITED else f"{(host['MemorySwap'] - host['Memory']) // MIB} MB"
        yield ForeignLimit("swap", swap, {"Memory": host["Memory"], "MemorySwap": host["Memory"]})


def _size_of(cpu_set: str) -> int:
    """The number of CPUs in a list such as `0-3,6`."""
    cpus: set[int] = set()
    for part in cpu_set.split(","):
        first, _, last = part.partition("-")
        cpus.update(range(int(first), int(last or first) + 1))
    return len(cpus)
