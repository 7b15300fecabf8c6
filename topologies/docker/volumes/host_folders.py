"""Looks at a folder as the Docker engine sees it. Where Docker runs in a VM, that may not be the user's folder."""

import contextlib
import os
import secrets
import tempfile
from functools import cache
from pathlib import Path
from typing import Any

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ROOT, ContainerDescription, FolderMissing, Mount, run_container
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.location import is_engine_remote, is_in_container
from topologies.docker.engine.virtual_machine import runs_in_vm
from topologies.docker.images.image_facts import NO_STACK
from topologies.docker.images.provide import to_stderr
from topologies.errors import InvalidInput
from topologies.spec.host_names import LOCAL_HOST

PURPOSE = "folder-reader"
MOUNTED_AT = "/folder"
WORKSPACE_VARIABLES = ("GITHUB_WORKSPACE", "CI_PROJECT_DIR", "WORKSPACE")
"""Those of GitHub, GitLab and Jenkins."""


def bind_options(folder: str) -> dict[str, str]:
    """The options of a volume that is a folder. Unlike a bind mount, it fails to mount while the folder is missing."""
    return {"type": "none", "o": "bind", "device": folder}


def run_in_folder(client: Any, image: str, folder: str, script: str, *arguments: str) -> str | None:
    """Run a shell script as root in a folder of the Docker host, and return its output; None if there is no such folder."""
    owned_objects.remove_abandoned(client, PURPOSE, NO_STACK)
    labels = owned_objects.labels(PURPOSE, NO_STACK)
    volume = client.volumes.create(f"redis-{PURPOSE}-{secrets.token_hex(4)}", driver_opts=bind_options(folder), labels=labels)
    description = ContainerDescription(
        image=image,
        command=["sh", "-ec", f"cd {MOUNTED_AT}; {script}", "sh", *arguments],
        labels=labels,
        user=ROOT,
        capabilities=("DAC_OVERRIDE", "FOWNER"),
        mounts=[Mount(volume.name, MOUNTED_AT, writable=True)],
    )
    try:
        return run_container(client, description).decode(errors="replace")
    except FolderMissing:
        return None
    finally:
        volume.remove()


@cache
def require_shared_folder(folder: str, field: str, image: str) -> None:
    """Raise InvalidInput if Docker runs in a VM that has its own `folder`. `field` names it in the spec.

    On a remote engine, and for a command in a container that lacks the folder, it is meant to be that of the Docker host.
    There it only gets a warning, if it looks like a folder of the job's workspace.
    """
    path = Path(folder)
    if not runs_in_vm() or (is_in_container() and not path.exists()):
        _warn_of_workspace(path, field, image)
        return
    remedy = "use a folder that Docker shares, such as one in your home folder, or add this one to its file sharing"
    reason = "Docker runs in a virtual machine that does not see it"
    if _has_own_files():
        remedy = "use a folder of the Docker host that this container lacks, or mount it here at the same path"
        reason = "this command runs in a container, and the Docker host does not see it"
    try:
        path.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=path).close()
    except OSError as error:
        raise InvalidInput(f"{field} is {folder}, where you cannot write ({error.strerror}); {remedy}") from None
    if not _is_shared(path, image):
        raise InvalidInput(f"{field} is {folder}, but {reason}; {remedy}")


def _has_own_files() -> bool:
    """Whether this process has other files than the engine. A container has, even if it shares the engine's network."""
    return is_in_container() or is_engine_remote()


def _warn_of_workspace(path: Path, field: str, image: str) -> None:
    if not (_has_own_files() and any(path.is_relative_to(workspace) for workspace in _workspaces())):
        return
    existing = next(folder for folder in (path, *path.parents) if folder.exists())
    if not (os.access(existing, os.W_OK) and _is_shared(existing, image)):
        to_stderr(
            f"warning: {field} is {path}, but the Docker host does not share this job's workspace. The files are in a folder "
            "of that name on the Docker host, so they are not among the job's artifacts"
        )


def _workspaces() -> list[Path]:
    folders = [Path(os.environ[name]) for name in WORKSPACE_VARIABLES if os.environ.get(name)]
    if is_in_container() and Path.cwd() != Path("/"):
        folders.append(Path.cwd())
    return folders


def _is_shared(folder: Path, image: str) -> bool:
    """Whether the engine sees a file that is put into this folder."""
    with (
        tempfile.NamedTemporaryFile(dir=folder, prefix=".redis-topologies-") as mark,
        contextlib.closing(docker_client(LOCAL_HOST)) as client,
    ):
        return bool(run_in_folder(client, image, str(folder), '[ ! -e "$1" ] || echo seen', Path(mark.name).name))
