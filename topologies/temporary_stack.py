"""A whole stack for the time of a rehearsal or a drill, with a Pulumi backend and a network of its own.

Its name is new each time, and all its Docker objects carry the labels of `hosts.owned_objects`. By these labels alone it is
removed: at the end, or by the next run when this one was killed.
"""

import contextlib
import json
import os
import secrets
import shutil
import signal
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from topologies.errors import CheckFailed, Unreachable
from topologies.hosts import owned_objects
from topologies.hosts.docker_client import docker_client
from topologies.paths import IS_CHECKOUT, PROJECT_FOLDER
from topologies.progress import Report
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack import other_project, pulumi
from topologies.stack.inventory import Access, parse_access
from topologies.stack.ownership import local_backend
from topologies.stack.runs import is_dead, this_run
from topologies.stack.stack_config import PROJECT

STACK_FILES = PROJECT_FOLDER / ".stacks"
FOLDER = "temporary"
"""Below `STACK_FILES`: for each temporary stack its backend, passphrase and spec, and which run made it."""
LONGEST_NAME = 40
END_SECONDS = 20.0
POLL_SECONDS = 0.1
PROC = Path("/proc")
NOT_COPIED = ("backup", "restore_from", "network", "data", "objectives", "change", "monitoring", "hosts")
"""Parts of a spec that a copy must not have: addresses, agents, kept volumes. It runs on one Docker engine."""


@dataclass(frozen=True)
class TemporaryStack:
    """A temporary stack that is up. Scripts and Pulumi reach it with `environment`, which names its backend and passphrase.

    `up_seconds` is how long the first `pulumi up` took.
    """

    name: str
    access: Access
    environment: Mapping[str, str]
    up_seconds: float


def copied_spec(spec: Mapping[str, Any]) -> dict[str, Any]:
    """The topology, engine and sizes of a stack (`spec` as its inventory has it), on addresses of its own."""
    others = {"sentinel", "cluster"} - {spec["topology"]}
    kept = {name: value for name, value in spec.items() if name not in (*NOT_COPIED, *others)}
    if "tls" in kept:  # certificates that were issued elsewhere do not fit other addresses
        kept["tls"] = {"mode": kept["tls"]["mode"]}
    return {**kept, "data": {"on_destroy": "delete"}}


@contextmanager
def temporary_stack(
    purpose: str, stack: str, spec: Mapping[str, Any], report: Report, before_up: Callable[[str], None] = lambda _name: None
) -> Iterator[TemporaryStack]:
    """A stack made from `spec` for a `purpose` of `stack`, such as its rehearsal; removed at the end, whatever happens.

    `before_up` gets its name and may create volumes for it, with the same labels.
    """
    if not IS_CHECKOUT:
        raise Unreachable(
            f"a {purpose} makes a temporary stack, which needs a checkout of redis-topologies; run the same command there with "
            "--project and the folder of your program"
        )
    remove_abandoned(purpose, stack)
    name = new_name(stack, purpose)
    folder, stack_file = _folder(name), _stack_file(name)
    (folder / "state").mkdir(mode=0o700, parents=True)
    (folder / "run").write_text(str(this_run()))
    (folder / "passphrase").touch(mode=0o600)
    (folder / "passphrase").write_text(secrets.token_hex(16))
    (folder / "spec.yaml").write_text(yaml.safe_dump(dict(spec)))
    environment = {
        **{key: value for key, value in os.environ.items() if key not in ("PULUMI_CONFIG_PASSPHRASE", *other_project.VARIABLES)},
        **_backend(folder),
        **pulumi.ONE_STATE_WRITE,
        "PULUMI_CONFIG_PASSPHRASE_FILE": f"{folder}/passphrase",
        owned_objects.ENVIRONMENT: json.dumps(owned_objects.labels(purpose, stack)),
    }
    try:
        pulumi.run(["stack", "init", name], name, environment=environment)
        settings = yaml.safe_load(stack_file.read_text()) if stack_file.exists() else None
        stack_file.write_text(yaml.safe_dump({**(settings or {}), "config": {f"{PROJECT}:spec": f"{folder}/spec.yaml"}}))
        before_up(name)
        report(f"creating the temporary stack {name}")
        began = time.monotonic()
        pulumi.up(name, environment=environment)
        up_seconds = time.monotonic() - began
        query = ["stack", "output", "--json", "--show-secrets", "--stack", name]
        outputs = json.loads(pulumi.run(query, name, environment=environment))
        yield TemporaryStack(name, parse_access(outputs, name), environment, up_seconds)
    finally:
        report(f"removing the temporary stack {name}")
        try:
            owned_objects.remove_own(docker_client(LOCAL_HOST), purpose, stack)
            _remove_files(name)
        except CheckFailed as error:
            report(f"{error}; the next {purpose} removes it")


def remove_abandoned(purpose: str, stack: str) -> list[str]:
    """Remove what killed runs have left of temporary stacks; returns the names of the Docker objects and folders."""
    removed = []
    for folder in (STACK_FILES / FOLDER).glob(f"{new_name(stack, purpose, '*')}"):
        if (folder / "run").exists() and is_dead((folder / "run").read_text()):
            _end_processes(folder)
            _remove_files(folder.name)
            removed.append(folder.name)
    return removed + [one.name for one in owned_objects.remove_abandoned(docker_client(LOCAL_HOST), purpose, stack)]


def new_name(stack: str, purpose: str, number: str = "") -> str:
    """A name that no stack has: `shop-rehearsal-3f9a1c`."""
    ending = f"-{purpose}-{number or secrets.token_hex(3)}"
    return stack[: LONGEST_NAME - len(f"-{purpose}-123456")].rstrip("-") + ending


def _folder(name: str) -> Path:
    return STACK_FILES / FOLDER / name


def _stack_file(name: str) -> Path:
    """Where Pulumi keeps the configuration of a stack."""
    return STACK_FILES / f"Pulumi.{name}.yaml"


def _backend(folder: Path) -> dict[str, str]:
    return {"PULUMI_BACKEND_URL": local_backend(folder / "state")}


def _remove_files(name: str) -> None:
    _stack_file(name).unlink(missing_ok=True)
    shutil.rmtree(_folder(name), ignore_errors=True)


def _end_processes(folder: Path) -> None:
    """End the Pulumi processes of a dead run, which would go on creating what is removed here."""
    deadline = time.monotonic() + END_SECONDS
    while (found := processes_of(folder)) and time.monotonic() < deadline:
        for process in found:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        time.sleep(POLL_SECONDS)


def processes_of(folder: Path) -> list[int]:
    """Processes whose environment names the backend of a temporary stack; none where there is no /proc."""
    [(name, value)] = _backend(folder).items()
    found = []
    for entry in PROC.glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has ended, or belongs to somebody else
            if f"{name}={value}".encode() in (entry / "environ").read_bytes().split(b"\0"):
                found.append(int(entry.name))
    return found
