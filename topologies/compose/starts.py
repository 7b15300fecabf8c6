"""How Compose has created the containers of this machine, as their labels tell."""

import os
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from topologies.compose.override_file import is_generated
from topologies.docker.engine.docker_client import docker_client
from topologies.spec.host_names import LOCAL_HOST

LABEL = "com.docker.compose"


@dataclass(frozen=True)
class Start:
    """The project name and the user's files with which Compose has created the container of a service."""

    project: str
    service: str
    folder: Path | None
    files: tuple[Path, ...]
    env_files: tuple[Path, ...]
    is_running: bool


def list_starts() -> list[Start]:
    """One entry for each container of a service, newest first. Raises Unreachable."""
    with closing(docker_client(LOCAL_HOST)) as client:
        containers = client.api.containers(all=True, filters={"label": [f"{LABEL}.oneoff=False"]})
    starts = []
    for container in containers:
        labels = container["Labels"]
        start = Start(
            project=labels[f"{LABEL}.project"],
            service=labels[f"{LABEL}.service"],
            folder=next(iter(_labelled_paths(labels, "working_dir")), None),
            files=tuple(file for file in _labelled_paths(labels, "config_files") if not _is_our_override(file)),
            env_files=_labelled_paths(labels, "environment_file"),
            is_running=container["State"] == "running",
        )
        starts.append(start)
    return starts


def _labelled_paths(labels: Mapping[str, str], label: str) -> tuple[Path, ...]:
    """The paths in one of Compose's labels that still exist, as far as this user can see."""
    names = labels.get(f"{LABEL}.project.{label}", "").split(",")
    return tuple(Path(name).resolve() for name in names if os.access(name, os.F_OK))


def _is_our_override(file: Path) -> bool:
    return os.access(file, os.R_OK) and is_generated(file)  # the project of another user may be unreadable
