"""Earlier releases, from this clone's history."""

import json
import site
import subprocess
import sys
from pathlib import Path

import pytest

from tests.live.harness import ROOT, Result, Stack, engine, run
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.stack.deployed_spec import VARIABLE


def check_out(commit: str, folder: Path) -> Path:
    """A checkout of a release. It uses the packages that are installed here, but not this package."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        pytest.skip(f"this clone does not have commit {commit}")
    subprocess.run(["tar", "--extract"], cwd=folder, input=archive.stdout, check=True)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", ".venv"], cwd=folder, check=True)
    (packages,) = (folder / ".venv").glob("lib/python*/site-packages")
    (packages / "packages.pth").write_text("\n".join((str(folder), *site.getsitepackages())))
    return folder


def up_with(release: Path, stack: Stack) -> None:
    """Create the stack with the checkout of a release."""
    try_up_with(release, stack).ok()


def try_up_with(release: Path, stack: Stack) -> Result:
    settings = release / ".stacks" / stack.stack_file.name
    settings.parent.mkdir(exist_ok=True)
    settings.write_bytes(stack.stack_file.read_bytes())
    options = ("--yes", "--skip-preview", "--non-interactive", "--stack", stack.name)
    return stack.pulumi("--cwd", str(release), "up", *options)


def replaces_open_containers() -> bool:
    """Whether `up` replaces the nodes and agents of a release before 0.10 on this engine, to keep other machines out."""
    return forwards_from_neighbours(engine().info())


def update_as_deployed(stack: Stack) -> None:
    """Update a stack with this release as `rotate` does, which keeps its nodes running on every engine."""
    command = ["pulumi", "up", "--yes", "--skip-preview", "--non-interactive", "--stack", stack.name]
    run(command, {**stack.env, VARIABLE: json.dumps({stack.name: {}})}).ok()
