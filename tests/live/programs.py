"""Pulumi programs in folders of their own, as users of the package have them."""

import os
import secrets
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.live.harness import ROOT, Stack, engine
from topologies.stack.pulumi_cli.backend import local_backend

IMAGE = "redis-topologies/node:redis-8.0"
SECONDS = 300


@dataclass
class Program:
    """A folder with Pulumi.yaml and __main__.py. `process` has further arguments for subprocesses, for example another user."""

    folder: Path
    stack: str
    env: Mapping[str, str]
    process: Mapping[str, Any] = field(default_factory=dict)

    def attempt(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command, cwd=self.folder, env=self.env, capture_output=True, text=True, timeout=SECONDS, check=False,
            stdin=subprocess.DEVNULL, **self.process,
        )  # fmt: skip

    def run(self, *command: str) -> str:
        done = self.attempt(*command)
        assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}\n{done.stderr[-3000:]}"
        return done.stdout

    def init(self) -> None:
        self.run("pulumi", "stack", "init", self.stack, "--non-interactive")

    def up(self) -> str:
        return self.run("pulumi", "up", "--yes", "--skip-preview", "--non-interactive", "--suppress-outputs")


def own_backend(folder: Path) -> dict[str, str]:
    """An environment with a new backend in a folder, and a new passphrase."""
    (folder / "state").mkdir()
    env = {**os.environ, "PULUMI_BACKEND_URL": local_backend(folder / "state"), "PULUMI_CONFIG_PASSPHRASE": secrets.token_hex(16)}
    env.pop("PULUMI_CONFIG_PASSPHRASE_FILE", None)
    return env


@contextmanager
def removed_at_the_end(programs: Sequence[Program], *components: str) -> Iterator[None]:
    """Destroy the programs, the last one first, and remove what is left on the engine of components such as shop-dev-cache."""
    try:
        yield
    finally:
        for program in reversed(programs):
            program.attempt("pulumi", "destroy", "--yes", "--skip-preview", "--non-interactive", "--stack", program.stack)
        remove_components(*components)


def remove_components(*components: str) -> None:
    """Remove the containers, networks, volumes and backups of these stacks from the engine."""
    client = engine()
    for component in components:
        own: dict[str, str | list[str] | bool] = {"label": f"redis-topologies.stack={component}"}
        for container in client.containers.list(all=True, filters=own):
            container.remove(force=True)
        for kind in (client.networks.list(filters=own), client.volumes.list(filters=own)):
            for one in kind:
                one.remove()
        Stack(component, ROOT, ROOT).remove_backups()
