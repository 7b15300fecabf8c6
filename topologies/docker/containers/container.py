"""Creates, runs and removes containers from their descriptions, and provides the images that they need."""

import contextlib
import logging
from collections.abc import Iterator
from functools import partial
from typing import Any

from docker.errors import APIError, NotFound
from docker.models.containers import Container

from topologies.docker.containers.container_description import (
    DEFAULT_NETWORK,
    IMAGE_VOLUME,
    LOG_OPTIONS,
    MIB,
    NO_NETWORK,
    NO_NEW_PRIVILEGES,
    NOBODY,
    ROOT,
    TEMPORARY,
    ContainerDescription,
    HealthCheck,
    Mount,
    Port,
    api_config,
    run_command,
)
from topologies.docker.images.provide import provide_image
from topologies.errors import CheckFailed
from topologies.remedies import by_hand

__all__ = [
    "DEFAULT_NETWORK", "IMAGE_VOLUME", "LOG_OPTIONS", "MIB", "NOBODY", "NO_NETWORK", "NO_NEW_PRIVILEGES", "ROOT", "TEMPORARY",
    "ContainerDescription", "ContainerFailed", "FolderMissing", "HealthCheck", "Mount", "Port", "api_config", "create_container",
    "remove_container", "run_command", "run_container", "start_container", "temporary_container",
]  # fmt: skip

log = logging.getLogger(__name__)


class ContainerFailed(CheckFailed):
    """The program in a container exited with an error. The message is what it wrote to stderr."""


class FolderMissing(CheckFailed):
    """A volume of the container is a folder that the Docker host lacks, usually because its disk is not mounted."""


@contextlib.contextmanager
def _naming_missing_folders(client: Any, description: ContainerDescription) -> Iterator[None]:
    """Raise FolderMissing in place of Docker's error. Docker mounts volumes to create, to start and to copy files."""
    try:
        yield
    except APIError as error:
        reason = str(error).lower()
        if "mount" not in reason or not ("no such file" in reason or "does not exist" in reason):
            raise
        mounted = {mount.source for mount in description.mounts}
        volumes = [volume for volume in client.api.volumes().get("Volumes") or () if volume["Name"] in mounted]
        devices = [(volume.get("Options") or {}).get("device") for volume in volumes]
        folders = sorted(filter(None, devices))
        if not folders:
            raise
        raise FolderMissing(f"the Docker host lacks the folder {' or '.join(folders)}", by_hand("mount that disk")) from None


def create_container(client: Any, description: ContainerDescription) -> Container:
    """Create a container without starting it. A missing image is built or pulled.

    Raises docker's APIError, FolderMissing, or Unreachable for the image, as all functions here do.
    """
    create = partial(client.api.create_container_from_config, api_config(description), description.name)
    with _naming_missing_folders(client, description):
        try:
            created = create()
        except NotFound:
            provide_image(client, description.image)
            created = create()
    log.debug("created container %.12s of %s with labels %s", created["Id"], description.image, description.labels)
    container: Container = client.containers.get(created["Id"])
    return container


def start_container(client: Any, description: ContainerDescription) -> Container:
    """Create and start a container. It is removed if it fails to start."""
    container = create_container(client, description)
    try:
        with _naming_missing_folders(client, description):
            container.start()
    except BaseException:
        remove_container(container)
        raise
    return container


def remove_container(container: Container) -> None:
    """Kill and remove a container with its anonymous volumes.

    A failure is only logged: a later cleanup finds the container by its labels.
    """
    try:
        container.remove(force=True, v=True)
        log.debug("removed container %.12s", container.id)
    except APIError as error:
        log.info("container %.12s was not removed: %s", container.id, error)


@contextlib.contextmanager
def temporary_container(client: Any, description: ContainerDescription) -> Iterator[Container]:
    """Create a container without starting it, and remove it on exit."""
    container = create_container(client, description)
    try:
        with _naming_missing_folders(client, description):
            yield container
    finally:
        remove_container(container)


def run_container(client: Any, description: ContainerDescription) -> bytes:
    """Run a container to its end and remove it. Returns its stdout, or raises ContainerFailed."""
    with temporary_container(client, description) as container:
        container.start()
        if code := container.wait()["StatusCode"]:
            log.debug("container %.12s exited with code %s", container.id, code)
            errors = container.logs(stdout=False, stderr=True).decode(errors="replace").strip()
            raise ContainerFailed(errors or f"{description.command[0]} exited with code {code}")
        output: bytes = container.logs(stdout=True, stderr=False)
        return output
