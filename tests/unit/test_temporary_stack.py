"""Stacks for the time of a rehearsal or a drill: what they are made of, and what is removed of those of dead runs."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from topologies import temporary_stack as module
from topologies.hosts import owned_objects
from topologies.spec.fields.stack import Spec
from topologies.spec.load import load_spec
from topologies.spec.stack_name import STACK_NAME
from topologies.stack.ownership import local_backend
from topologies.stack.runs import this_run
from topologies.temporary_stack import copied_spec, new_name, processes_of, remove_abandoned

SOURCES: list[dict[str, Any]] = [
    {"topology": "standalone", "persistence": {"policy": "rdb"}},
    {"topology": "replication", "engine": {"name": "valkey", "version": "8.1"}},
    {"topology": "sentinel", "sentinel": {"down_after_seconds": 1}, "parameters": {"aof-timestamp-enabled": "yes"}},
    {"topology": "cluster", "shards": 4, "replicas": 2, "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "4mb"},
     "change": {"surge": True},
     "backup": {"schedule": "0 3 * * *", "objectives": {"rpo_seconds": 60}}, "data": {"on_destroy": "keep"},
     "network": {"subnet": "10.50.0.0/24"}},
]  # fmt: skip


@pytest.mark.parametrize("source", SOURCES, ids=lambda source: str(source["topology"]))
def test_a_copy_has_the_same_shape_on_addresses_of_its_own_and_no_agent_or_kept_volumes(
    source: dict[str, Any], tmp_path: Path
) -> None:
    original = Spec.model_validate(source)
    (tmp_path / "spec.yaml").write_text(yaml.safe_dump(copied_spec(original.as_data())))
    made = load_spec(tmp_path / "spec.yaml", {})
    for field in ("topology", "engine", "memory", "persistence", "parameters", "shard_count", "replica_count", "sentinel"):
        assert getattr(made, field) == getattr(original, field)
    assert (made.network.subnet, made.backup.schedule, made.data.on_destroy, made.change.surge) == (None, None, "delete", False)


@pytest.mark.parametrize("stack", ["shop", "a" * 40, "a" * 22 + "-" + "b" * 10])
def test_its_name_is_a_new_one_each_time_and_fits_whatever_the_name_of_the_source(stack: str) -> None:
    names = {new_name(stack, "rehearsal") for _ in range(10)}
    assert len(names) == 10
    assert all(STACK_NAME.fullmatch(name) for name in names)


@pytest.fixture
def stack_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The files of a user's stack `shop-rehearsal`, and an engine without anything."""
    monkeypatch.setattr(module, "STACK_FILES", tmp_path)
    monkeypatch.setattr(module, "docker_client", lambda _host: None)
    monkeypatch.setattr(owned_objects, "remove_abandoned", lambda *_: [])
    (tmp_path / "Pulumi.shop-rehearsal.yaml").write_text("a user's own")
    return tmp_path


def make_files(stack_files: Path, name: str, run: str) -> Path:
    folder = stack_files / "temporary" / name
    folder.mkdir(parents=True)
    (folder / "run").write_text(run)
    (stack_files / f"Pulumi.{name}.yaml").touch()
    return folder


@pytest.fixture
def child(stack_files: Path) -> Iterator[subprocess.Popen[bytes]]:
    """A process that Pulumi started for a temporary stack, whose run has died since."""
    backend = local_backend(stack_files / "temporary/shop-rehearsal-123456/state")
    process = subprocess.Popen(["sleep", "60"], env={**os.environ, "PULUMI_BACKEND_URL": backend})
    yield process
    process.kill()
    process.wait()


def test_only_the_files_and_processes_of_dead_runs_are_removed(stack_files: Path, child: subprocess.Popen[bytes]) -> None:
    code = "from topologies.stack.runs import this_run; print(this_run(), end='')"
    dead = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    abandoned = make_files(stack_files, "shop-rehearsal-123456", dead)
    make_files(stack_files, "shop-rehearsal-abcdef", str(this_run()))
    make_files(stack_files, "shop-drill-123456", dead)
    deadline = time.monotonic() + 5
    while processes_of(abandoned) != [child.pid] and time.monotonic() < deadline:
        time.sleep(0.01)  # until the new process has its own environment
    assert remove_abandoned("rehearsal", "shop") == ["shop-rehearsal-123456"]
    assert child.wait(5) != 0
    left = {"Pulumi.shop-rehearsal.yaml", "Pulumi.shop-rehearsal-abcdef.yaml", "Pulumi.shop-drill-123456.yaml", "temporary"}
    assert {path.name for path in stack_files.iterdir()} == left
    assert {path.name for path in (stack_files / "temporary").iterdir()} == {"shop-rehearsal-abcdef", "shop-drill-123456"}
