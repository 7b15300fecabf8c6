"""A stack that Pulumi creates, in a backend of its own, for benchmarks whose subject is `pulumi up`."""

import json
import os
import secrets
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from topologies import PROGRAM
from topologies.backup.docker_objects import home_volume, repository_volume
from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access, parse_access
from topologies.stack.pulumi_cli import passphrase
from topologies.stack.pulumi_cli.backend import local_backend
from topologies.throwaway.isolation import isolated
from topologies.throwaway.names import new_name
from topologies.throwaway.removal import remove_abandoned, remove_stack

ROOT = Path(__file__).resolve().parent.parent
PURPOSE = "bench"
UP = ("up", "--yes", "--skip-preview", "--suppress-outputs")  # outputs would push an error out of its message
ONE_STATE_WRITE = {"PULUMI_SKIP_CHECKPOINTS": "true"}
"""As for a user's first `up`: the state is written once, at the end."""
NOT_INHERITED = (passphrase.VARIABLE, "ARGS", "MAKEFLAGS")
"""The last two would pass the arguments of `make bench` on to `make up`."""


@dataclass(frozen=True)
class PulumiStack:
    """Commands reach it with `environment`. `up_seconds` is how long the first `pulumi up` took."""

    name: str
    access: Access
    environment: Mapping[str, str]
    up_seconds: float

    def pulumi(self, *arguments: str) -> str:
        return _pulumi(self.name, self.environment, *arguments)

    def up(self) -> None:
        self.pulumi(*UP)

    def run(self, *command: str) -> str:
        return output_of(command, self.environment)


@dataclass(frozen=True)
class StackPlace:
    """What a new stack needs. Commands with `environment` have their state in `folder`, and a passphrase as users get it."""

    name: str
    folder: Path
    spec_file: Path
    environment: Mapping[str, str]


@contextmanager
def stack_place(topic: str, spec: Mapping[str, Any]) -> Iterator[StackPlace]:
    """The stack is removed by its labels: at the end, or by the next run if this one is killed."""
    name, client = new_name(topic, PURPOSE), docker_client(LOCAL_HOST)
    remove_abandoned(client, PURPOSE, topic)
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        passphrase_file = folder / PROGRAM / passphrase.default_file().name
        passphrase_file.parent.mkdir()
        passphrase_file.write_text(secrets.token_hex(32))
        environment = {
            **{key: value for key, value in os.environ.items() if key not in NOT_INHERITED},
            **ONE_STATE_WRITE,
            "XDG_STATE_HOME": temporary,
            "PULUMI_BACKEND_URL": local_backend(folder),
            passphrase.FILE_VARIABLE: str(passphrase_file),
            owned_objects.ENVIRONMENT: json.dumps(owned_objects.labels(PURPOSE, topic)),
        }
        file = folder / f"{name}.yaml"
        file.write_text(yaml.safe_dump({**isolated(spec), "change": spec.get("change", {})}))
        try:
            yield StackPlace(name, folder, file, environment)
        finally:
            remove_stack(client, name, PURPOSE, topic)
            backups = (home_volume(name), repository_volume(name))  # they lack its labels, and its keeper has held them
            subprocess.run(["docker", "volume", "rm", "--force", *backups], check=False, capture_output=True)
            (ROOT / ".stacks" / f"Pulumi.{name}.yaml").unlink(missing_ok=True)


@contextmanager
def pulumi_stack(topic: str, spec: Mapping[str, Any]) -> Iterator[PulumiStack]:
    """A stack of this checkout that is up."""
    with stack_place(topic, spec) as place:
        name, environment = place.name, place.environment
        _pulumi(name, environment, "stack", "init")
        _pulumi(name, environment, "config", "set", "spec", str(place.spec_file))
        began = time.monotonic()
        _pulumi(name, environment, *UP)
        up_seconds = time.monotonic() - began
        outputs = json.loads(_pulumi(name, environment, "stack", "output", "--json", "--show-secrets"))
        yield PulumiStack(name, parse_access(outputs, name), environment, up_seconds)


def _pulumi(stack: str, environment: Mapping[str, str], *arguments: str) -> str:
    return output_of(["pulumi", *arguments, "--stack", stack, "--non-interactive"], environment)


def output_of(command: Sequence[str], environment: Mapping[str, str], folder: Path = ROOT) -> str:
    done = subprocess.run(command, cwd=folder, env=dict(environment), capture_output=True, text=True, check=False)
    if done.returncode:
        raise ToolkitError(f"`{' '.join(command)}` failed: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout
