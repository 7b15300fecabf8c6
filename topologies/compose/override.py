"""Adds forwarders to the override of a Compose project, and removes them."""

import os
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from topologies.compose.forwarder import config_volume
from topologies.compose.override_file import is_generated, override_text, read_override
from topologies.compose.project import DEFAULT_FILES, DEFAULT_OVERRIDES, ComposeProject
from topologies.compose.services import run_compose
from topologies.errors import UsageError
from topologies.plan.nodes import FORWARDER_LABEL
from topologies.stack.inventory import Inventory

SEPARATE_FILE = "compose.redis.yaml"
"""For a project that has an override of its own, or names its files."""


@dataclass(frozen=True)
class Change:
    """The forwarder that replaces the service `name`, which listens on `port`, and the `file` that gets it."""

    project: ComposeProject
    file: Path
    name: str
    port: int
    service: Mapping[str, Any]
    inventory: Inventory

    def save(self) -> None:
        content = with_forwarder(self.file, self.name, self.service, self.inventory)
        save_override(self.project, self.file, content)


def override_path(project: ComposeProject) -> Path:
    """Our existing override; else the name that Compose reads by itself, if the user has no such file."""
    for name in (*DEFAULT_OVERRIDES, SEPARATE_FILE):
        if is_generated(project.folder / name):
            return project.folder / name
    if _has_only_default_file(project) and not any((project.folder / name).exists() for name in DEFAULT_OVERRIDES):
        main = project.files[0]
        return main.with_suffix(f".override{main.suffix}")
    return project.folder / SEPARATE_FILE


def _has_only_default_file(project: ComposeProject) -> bool:
    return not project.named_files and len(project.files) == 1 and project.files[0].name in DEFAULT_FILES


def _is_named(project: ComposeProject, file: Path) -> bool:
    return file.resolve() in {named.resolve() for named in project.named_files}


def is_read_by_compose(project: ComposeProject, file: Path) -> bool:
    """Whether a `docker compose` without options reads the override, after all files of the project."""
    return _is_named(project, file) or (file.name in DEFAULT_OVERRIDES and _has_only_default_file(project))


def variable_with(project: ComposeProject, file: Path) -> str:
    """The line for `.env`, or for a shell, with which Compose reads the override."""
    names = (os.path.relpath(path) for path in (*project.files, file))
    return f"COMPOSE_FILE={shlex.quote(os.pathsep.join(names))}"


def with_forwarder(file: Path, name: str, service: Mapping[str, Any], inventory: Inventory) -> dict[str, Any]:
    content = read_override(file)
    content["services"][name] = service
    for section, external in (("networks", inventory.network.name), ("volumes", config_volume(inventory))):
        content[section][external] = {"external": True, "name": external}
    return content


def stack_behind(file: Path, name: str) -> str | None:
    """The stack to which the override leads the service `name`."""
    service = read_override(file)["services"].get(name)
    return str(service["labels"][FORWARDER_LABEL]) if service else None


def without_stack(file: Path, stack: str, only: str | None) -> dict[str, Any]:
    """The override without the services that lead to a stack. Raises UsageError if it has none."""
    content = read_override(file)
    leading = [name for name, service in content["services"].items() if service["labels"][FORWARDER_LABEL] == stack]
    if not leading or only not in (None, *leading):
        raise UsageError(f"{only or 'this project'} does not lead to stack {stack}, so there is nothing to undo")
    for name in [only] if only else leading:
        del content["services"][name]
    return content


@contextmanager
def draft_of(file: Path, content: Mapping[str, Any]) -> Iterator[Path]:
    """Write the override to a temporary file on the same disk, without the networks and volumes that no service uses."""
    services = content["services"].values()
    used = {
        "networks": {network for service in services for network in service["networks"]},
        "volumes": {mount.partition(":")[0] for service in services for mount in service.get("volumes", ())},
    }
    externals = {section: {name: entry for name, entry in content[section].items() if name in used[section]} for section in used}
    with TemporaryDirectory(dir=file.parent, prefix=".redis-topologies-") as folder:
        draft = Path(folder, file.name)
        draft.write_text(override_text({**content, **externals}), encoding="utf-8")
        yield draft


def save_override(project: ComposeProject, file: Path, content: Mapping[str, Any]) -> None:
    """Write the override if Compose accepts it."""
    with draft_of(file, content) as draft:
        run_compose(project, draft, "config", "--quiet")
        draft.replace(file)


def remove_if_unused(project: ComposeProject, file: Path) -> None:
    """Remove an override without services, unless COMPOSE_FILE names it: Compose fails on a missing file."""
    if not read_override(file)["services"] and not _is_named(project, file):
        file.unlink()
