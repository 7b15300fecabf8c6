"""The pytest plugin where no Docker engine answers, and the pool of sandboxes behind its fixture."""

import os
import subprocess
import sys
from contextlib import contextmanager
from unittest.mock import Mock

import pytest

from topologies.errors import CheckFailed
from topologies.testing import pool

PLUGIN = "topologies.testing.pytest_plugin"
TESTS = """
import pytest

pytestmark = pytest.mark.redis_sandbox(engine=["redis-8.0", "valkey-8.1"])

@pytest.mark.redis_sandbox(topology=["sentinel", "cluster"])
def test_it(redis_sandbox):
    pass
"""


def run_pytest(folder, text, *options):
    (folder / "test_shop.py").write_text(text)
    command = [sys.executable, "-m", "pytest", "-p", PLUGIN, "--strict-markers", "-v", "-rs", *options]
    env = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "COLUMNS": "400"}
    return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=False)


def test_without_docker_every_combination_fails_with_one_sentence(tmp_path):
    done = run_pytest(tmp_path, TESTS)
    for case in ("sentinel-redis-8.0", "sentinel-valkey-8.1", "cluster-redis-8.0", "cluster-valkey-8.1"):
        assert f"test_it[{case}] ERROR" in done.stdout
    reasons = [line for line in done.stdout.splitlines() if "Docker" in line]
    assert len(reasons) == 4
    assert all(line.startswith("a sandbox needs Docker") and line.endswith("--redis-skip-without-docker") for line in reasons)


def test_without_docker_an_option_skips_them(tmp_path):
    done = run_pytest(tmp_path, TESTS, "--redis-skip-without-docker")
    assert done.returncode == 0
    assert "4 skipped" in done.stdout


def test_without_docker_the_factory_skips_too(tmp_path):
    done = run_pytest(tmp_path, "def test_it(redis_sandbox_factory): redis_sandbox_factory()", "--redis-skip-without-docker")
    assert "1 skipped" in done.stdout, done.stdout


def test_the_plugin_loads_nothing_while_no_test_uses_it(tmp_path):
    text = """
import inspect
import sys

def test_it():
    for name in ("topologies", "topologies.testing", "topologies.testing.pytest_plugin"):
        inspect.getmembers(sys.modules[name])  # as freezegun does
    loaded = {name for name in sys.modules if name.partition(".")[0] in ("topologies", "docker", "redis", "pydantic", "yaml")}
    assert loaded == {"topologies", "topologies.testing", "topologies.testing.pytest_plugin"}
"""
    done = run_pytest(tmp_path, text)
    assert "1 passed" in done.stdout, done.stdout


def test_every_module_can_be_imported_under_a_frozen_clock():
    """freezegun replaces the class `datetime`, and resolves lazy imports. pydantic knows only the class that it saw first."""
    text = """
import datetime
import importlib
import pkgutil

import pydantic

import topologies

class Order(pydantic.BaseModel):
    placed: datetime.datetime

datetime.datetime = type("FakeDatetime", (datetime.datetime,), {})
datetime.date = type("FakeDate", (datetime.date,), {})
for module in pkgutil.walk_packages(topologies.__path__, "topologies."):
    if not module.name.endswith("__main__"):
        importlib.import_module(module.name)
"""
    done = subprocess.run([sys.executable, "-c", text], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.fixture
def running(monkeypatch):
    """The topologies of the sandboxes that exist."""
    found = []

    @contextmanager
    def sandbox(source, **fields):
        spec = pool.sandbox_spec(source, fields)
        found.append(spec["topology"])
        try:
            yield Mock()
        finally:
            found.remove(spec["topology"])

    monkeypatch.setattr(pool, "sandbox", sandbox)
    return found


def test_the_same_spec_gets_the_same_sandbox_after_a_reset(running, tmp_path):
    (tmp_path / "shop.yaml").write_text("topology: cluster")
    with pool.SandboxPool(4, tmp_path) as kept:
        first = kept.take({"topology": "cluster"})
        first.reset.assert_not_called()
        assert kept.take({"spec": "cluster"}) is first
        assert kept.take({"spec": "shop.yaml"}) is not first, "a spec file keeps production's rights"
        first.reset.assert_called_once()
    assert running == []


def test_the_sandbox_that_was_not_used_for_longest_makes_room(running, tmp_path):
    with pool.SandboxPool(2, tmp_path) as kept:
        for topology in ("cluster", "sentinel", "cluster", "standalone"):
            kept.take({"topology": topology})
        assert running == ["cluster", "standalone"]


def test_a_sandbox_that_cannot_be_reset_is_replaced(running, tmp_path):
    with pool.SandboxPool(4, tmp_path) as kept:
        broken = kept.take({})
        broken.reset.side_effect = CheckFailed("not healthy")
        assert kept.take({}) is not broken
        assert running == ["standalone"]
