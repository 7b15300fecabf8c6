"""Creates the stack that `restore --into` names if there is none, like the source or with the shards of `--shards`."""

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from topologies.backup.repository.manifest import Manifest
from topologies.backup.stack_backups import StackBackups
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed, ExitCode, InvalidInput, ToolkitError, UsageError
from topologies.plan.nodes import LABEL_PREFIX
from topologies.remedies import Remedy
from topologies.servers.capacity import Capacity
from topologies.spec.checks import check
from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory
from topologies.stack.pulumi_cli.terminal import run_visibly
from topologies.stack.stack import Stack
from topologies.throwaway.isolation import copied_spec, isolated
from topologies.util.plural import plural


@dataclass(frozen=True)
class NewStack:
    """A stack that was created with the data of a backup. `spec` is the file of its spec."""

    spec: Path
    shards: int
    key_count: int
    seconds: float


def require_shards(inventory: Inventory, shards: int) -> None:
    """Raises UsageError when a running stack has another number of shards."""
    has = len(inventory.shards)
    if has != shards:
        count = plural(has, "shard")
        raise UsageError(
            f"stack {inventory.stack} has {count}, not {shards}, so nothing was changed; leave --shards out, or name a new "
            "stack with --into",
            Remedy.UP(inventory.stack, "--set", f"shards={shards}", when="to change this one first"),
        )


def spec_of(manifest: Manifest, backups: StackBackups, shards: int | None, stack: str) -> dict[str, Any]:
    """As `empty_spec`, for a stack that starts with all data of a backup. Raises CheckFailed when that does not fit."""
    source = {"stack": manifest.stack, "backup": manifest.id, "repository": backups.settings.repository}
    spec = Spec.model_validate({**empty_spec(manifest.spec, shards, stack), "restore_from": source})
    capacity = Capacity(1, spec.memory.maxmemory, spec.replication.backlog if spec.replica_count else 0)
    if shards and (problem := capacity.memory_problem(sum(map(manifest.data_memory_bytes, manifest.shards)) / shards)):
        raise CheckFailed(f"each of {shards} shards {problem}; use more shards. Nothing was changed")
    return spec.model_dump(mode="json", exclude_defaults=True)


def empty_spec(stored: Mapping[str, Any], shards: int | None, stack: str) -> dict[str, Any]:
    """The spec of a stack like the one with the `stored` spec, that shares nothing with it. `shards` makes it a cluster.

    Raises InvalidInput when there can be no such stack.
    """
    fields = isolated(copied_spec(stored))
    for name in ("data", "network", "objectives"):  # the new stack is no throwaway stack, and nobody has promised anything for it
        fields.pop(name, None)
    if shards is not None:
        fields.pop("sentinel", None)
        fields |= {"topology": "cluster", "shards": shards}
    spec = Spec.model_validate(fields)
    if problems := check(spec, stack).problems:
        shape = f"a cluster of {plural(shards, 'shard')}" if shards else "a stack like the source"
        raise InvalidInput(f"stack {stack} cannot be created as {shape}:", tuple(map(str, problems)))
    return spec.model_dump(mode="json", exclude_defaults=True)


def bring_up(stack: Stack, spec: Mapping[str, Any], path: Path) -> None:
    """Create a stack from `spec`, which is kept in the file `path`.

    Raises UsageError when volumes of an earlier stack of this name exist, ToolkitError when `pulumi up` fails.
    """
    volumes = docker_client(LOCAL_HOST).api.volumes(filters={"label": f"{LABEL_PREFIX}.stack={stack}"})["Volumes"] or ()
    if volumes:
        raise UsageError(
            f"volumes of an earlier stack {stack} are still there ({volumes[0]['Name']}, …); use a name that is free"
        )
    path.parent.mkdir(mode=0o700, exist_ok=True)
    path.write_text(yaml.safe_dump(dict(spec)))
    command, environment = stack.command("up", str(path))
    code = run_visibly(command, environment=environment, stdout=sys.stderr)  # standard output is for the result alone
    if code != ExitCode.OK:
        raise ToolkitError(f"stack {stack} is not up, see the messages above", Remedy.UP(stack, when="to go on"))
