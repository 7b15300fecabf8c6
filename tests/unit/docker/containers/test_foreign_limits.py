"""Limits that the spec does not have, on machines other than the one of the live tests."""

from types import SimpleNamespace

import pytest

from topologies.docker.containers.foreign_limits import FOREIGN_LIMITS, foreign_limits

MEMORY = 2**28
LIMITED = [
    {"NanoCpus": 7 * 10**9},
    {"CpuQuota": 50_000},
    {"CpusetCpus": "0-5,7"},
    {"CpuShares": 2},
    {"PidsLimit": 60},
    {"MemoryReservation": MEMORY},
    {"MemorySwap": -1},
    {"BlkioWeight": 10},
]


def found(host, is_podman=False, has_cpu_limit=False, **info):
    api = SimpleNamespace(is_podman=is_podman, info=lambda: {"NCPU": 8, "SwapLimit": True, **info})
    return foreign_limits(api, {"HostConfig": {"Memory": MEMORY, "MemorySwap": MEMORY, **host}}, has_cpu_limit)


@pytest.mark.parametrize("host", LIMITED, ids=lambda host: next(iter(host)))
def test_a_limit_is_found_until_it_is_lifted(host):
    (limit,) = found(host)
    assert limit.name in FOREIGN_LIMITS
    assert found({**host, **limit.lifting}) == []


def test_what_an_engine_or_the_spec_sets_is_not_foreign():
    assert found({"PidsLimit": 2048}, is_podman=True) == []
    assert found({"MemorySwap": -1}, SwapLimit=False) == []
    assert found({"NanoCpus": 10**9}, has_cpu_limit=True) == []
