"""Hooks of the live tier."""

import contextlib
import os
import random
import secrets
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.live.docker_hosts import Machines, three_hosts
from tests.live.harness import FAILURES, ROOT, Stack, deployed_stack, engine
from tests.live.sandboxes import running_stack
from topologies.stack.inventory import Access

HEALTHY_SECONDS = 60
SHARE_OF_KILLS = 4
"""Divisor of --kills: killing a backup, restore or rehearsal takes four times as long as killing a slot move."""
BASE = "redis-topologies/node:redis-8.0"
BROKEN = "t-broken-engine:1"
DOCKERFILE = f"""
FROM {BASE}
USER root
RUN server=$(command -v redis-server) && mv "$server" "$server.real" && \\
    printf '#!/bin/sh\\n[ "$1" = --version ] && exec %s.real --version\\n' "$server" > "$server" && \\
    printf '[ -d /tmp/config ] && exec %s.real "$@"\\n' "$server" >> "$server" && \\
    printf 'echo this build cannot run here\\nexit 3\\n' >> "$server" && \\
    chmod 755 "$server"
USER redis
"""


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Count failures, so that --keep-failed knows which stacks to leave."""
    report = yield
    if report.failed:
        item.config.stash[FAILURES] = item.config.stash.get(FAILURES, 0) + 1
    return report


@pytest.fixture
def make(tmp_path: Path, pytestconfig: pytest.Config) -> Iterator[Callable[[dict[str, Any]], Stack]]:
    """Makes throw-away stacks from specs and brings them up; removed at the end of the test."""
    with contextlib.ExitStack() as stacks:
        yield lambda spec: stacks.enter_context(deployed_stack("shape", spec, tmp_path, pytestconfig))


@pytest.fixture
def start(tmp_path: Path, pytestconfig: pytest.Config) -> Iterator[Callable[[dict[str, Any]], Stack]]:
    """Like `make`, without Pulumi, for tests whose subject is something else."""
    with contextlib.ExitStack() as stacks:
        yield lambda spec: stacks.enter_context(running_stack("shape", spec, tmp_path, pytestconfig))


@pytest.fixture(scope="module")
def access(stack: Stack) -> Access:
    """Access to the module's shared `stack`, once it is healthy."""
    found = stack.access()
    stack.wait_healthy(found, HEALTHY_SECONDS)
    return found


@pytest.fixture
def chance() -> random.Random:
    """A random generator whose seed is printed when a test fails."""
    seed = secrets.randbits(32)
    print(f"seed {seed}")
    return random.Random(seed)  # noqa: S311 - a seed repeats it


@pytest.fixture
def instants(pytestconfig: pytest.Config, chance: random.Random) -> list[float]:
    """Random kill times, as fractions of an uninterrupted run."""
    kills: int = pytestconfig.getoption("--kills")
    return [chance.random() for _ in range(max(1, kills // SHARE_OF_KILLS))]


@pytest.fixture(scope="module")
def machines() -> Iterator[Machines]:
    """Three Docker hosts without a swarm; no other environment of the same number may be on this machine."""
    with three_hosts() as found:
        yield found


@pytest.fixture(scope="module")
def broken_image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """An image whose server reports its version and passes the trial of `up`, but does not start as a node."""
    folder = tmp_path_factory.mktemp("broken")
    (folder / "Dockerfile").write_text(DOCKERFILE)
    engine().images.build(path=str(folder), tag=BROKEN, rm=True, network_mode="none")
    yield BROKEN
    engine().images.remove(BROKEN, force=True)


@pytest.fixture(scope="module")
def installation() -> Iterator[Path]:
    """A world-readable folder with Pulumi, its plugins and the wheel."""
    with tempfile.TemporaryDirectory(prefix="package-") as name:
        folder = Path(name)
        folder.chmod(0o755)
        pulumi = shutil.which("pulumi")
        assert pulumi
        home = Path(os.environ.get("PULUMI_HOME") or Path.home() / ".pulumi")
        shutil.copytree(Path(pulumi).parent, folder / "bin")
        shutil.copytree(home / "plugins", folder / "plugins")
        subprocess.run(["chmod", "-R", "a+rX", folder], check=True)
        command = [sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", "--wheel-dir", str(folder), str(ROOT)]
        subprocess.run(command, check=True, timeout=300)
        yield folder
