"""What is removed of the throwaway stacks that older releases made with Pulumi."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from topologies.stack.pulumi_cli.backend import local_backend
from topologies.stack.runs import this_run
from topologies.throwaway import older_releases as module
from topologies.throwaway.older_releases import processes_of, remove_pulumi_leftovers


@pytest.fixture
def stack_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The files of a user's stack `shop-rehearsal`."""
    monkeypatch.setattr(module, "STACK_FILES", tmp_path)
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
    assert remove_pulumi_leftovers("rehearsal", "shop") == ["shop-rehearsal-123456"]
    assert child.wait(5) != 0
    left = {"Pulumi.shop-rehearsal.yaml", "Pulumi.shop-rehearsal-abcdef.yaml", "Pulumi.shop-drill-123456.yaml", "temporary"}
    assert {path.name for path in stack_files.iterdir()} == left
    assert {path.name for path in (stack_files / "temporary").iterdir()} == {"shop-rehearsal-abcdef", "shop-drill-123456"}
