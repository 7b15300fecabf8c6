"""Looks at a folder as the Docker engine sees it. Where Docker runs in a VM, that may not be the user's folder."""

import contextlib
import secrets
import tempfile
from functools import cache
from pathlib import Path
from typing import Any

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ROOT, ContainerDescription, FolderMissing, Mount, run_container
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.virtual_machine import runs_in_vm
from topologies.docker.images.image_facts import NO_STACK
from topologies.errors import InvalidInput
from topologies.spec.host_names import LOCAL_HOST

PURPOSE = "folder-reader"
MOUNTED_AT = "/folder"
IN_A_CONTAINER = Path("/.dockerenv")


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
    """
    path = Path(folder)
    if not runs_in_vm() or (IN_A_CONTAINER.exists() and not path.exists()):
        return
    remedy = "use a folder that Docker shares, such as one in your home folder, or add this one to its file sharing"
    with contextlib.ExitStack() as held:
        try:
            path.mkdir(parents=True, exist_ok=True)
            mark = Path(held.enter_context(tempfile.NamedTemporaryFile(dir=path, prefix=".redis-topologies-")).name)
        except OSError as error:
            raise InvalidInput(f"{field} is {folder}, where you cannot write ({error.strerror}); {remedy}") from None
        client = held.enter_context(contextlib.closing(docker_client(LOCAL_HOST)))
        if not run_in_folder(client, image, folder, '[ ! -e "$1" ] || echo seen', mark.name):
            raise InvalidInput(f"{field} is {folder}, but Docker runs in a virtual machine that does not see it; {remedy}")
