"""What becomes of the limits of a production spec on a small Docker engine."""

from types import SimpleNamespace

import pytest
from docker.errors import APIError

from topologies.spec.load import spec_from_data
from topologies.throwaway import engine_limits

INHERITED = "Max processes             9000       9500      processes\nMax open files            1024       30000     files\n"
HIGHEST = {"nofile": 30000, "nproc": 9500}


def fitted(monkeypatch, limits, info=None, error="error setting rlimit type 7: operation not permitted", **fields):
    def run(_client, description):
        if any(value > HIGHEST[name] for name, value in description.ulimits.items()):
            raise APIError("start", explanation=error)
        return INHERITED.encode()

    monkeypatch.setattr(engine_limits, "run_container", run)
    monkeypatch.setattr(engine_limits.owned_objects, "remove_abandoned", lambda *_: [])
    spec = spec_from_data({"topology": "replication", "engine": {"image": "redis:8"}, "limits": limits, **fields}, "test", "shop")
    result, sentences = engine_limits.fitted_to_engine(spec, SimpleNamespace(info=lambda: info or {"NCPU": 2}))
    return result.limits, sentences


def test_limits_that_the_engine_allows_stay(monkeypatch):
    limits, sentences = fitted(monkeypatch, {"cpus": 2, "files": 30000, "processes": 9500})
    assert (limits.cpus, limits.files, limits.processes, sentences) == (2, 30000, 9500, [])


def test_each_lowered_limit_is_named(monkeypatch):
    limits, sentences = fitted(monkeypatch, {"cpus": 2.5, "files": 1_048_576, "processes": 65536})
    assert (limits.cpus, limits.files, limits.processes, limits.maxclients) == (2, 30000, 9500, 10000)
    assert sentences == [
        "limits.cpus is 2 in place of 2.5, to fit this Docker engine",
        "limits.processes is 9500 in place of 65536, to fit this Docker engine",
        "limits.files is 30000 in place of 1048576, to fit this Docker engine",
    ]


@pytest.mark.parametrize(("fields", "clients"), [({}, 29936), ({"endpoint": {}}, 15000)])
def test_the_clients_fit_the_lowered_files(monkeypatch, fields, clients):
    limits, _ = fitted(monkeypatch, {"files": 100_000, "clients": 50000}, **fields)
    assert limits.maxclients == clients


def test_a_kernel_that_cannot_limit_cpu_time_gets_no_limit(monkeypatch):
    assert fitted(monkeypatch, {"cpus": 1}, {"NCPU": 2, "CpuCfsQuota": False})[0].cpus is None


def test_another_error_of_docker_lowers_nothing(monkeypatch):
    with pytest.raises(APIError):
        fitted(monkeypatch, {"files": 65536}, error="no space left on device")
