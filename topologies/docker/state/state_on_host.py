"""Reads and writes the copy of Pulumi's state on one Docker host of a stack.

The copy is on the configuration volume. `down` removes that volume, so it first leaves a copy on a data volume.
"""

import logging
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import Any

import docker
from docker.models.containers import Container

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, FolderMissing, Mount, temporary_container
from topologies.docker.volumes.copy_to_volume import VOLUME_WRITER, archive
from topologies.docker.volumes.volume_files import read_from
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import LABEL_PREFIX
from topologies.stack.state_copy import StateCopy

log = logging.getLogger(__name__)

FILE = ".pulumi-state"
ROOT_ONLY = 0o400


class StateOnHost:
    """The state copy and the ACL file on one host. Reads are cached. `missing_folder` is why a read found no volume."""

    def __init__(self, client: docker.DockerClient, stack: str, owner: str) -> None:
        self._client, self._stack = client, stack
        own = {"label": [f"{LABEL_PREFIX}.stack={stack}", f"{LABEL_PREFIX}.owner={owner}"]}
        self._containers = client.api.containers(all=True, filters=own)
        volumes = client.api.volumes(filters=own).get("Volumes") or ()
        self._config = next((volume["Name"] for volume in volumes if volume["Name"] == f"redis-{stack}-config"), None)
        self._data = min((volume["Name"] for volume in volumes if _holds_data(volume)), default=None)
        self.has_nodes = any(map(_holds_data, self._containers))
        self.missing_folder: FolderMissing | None = None

    @cached_property
    def copy(self) -> StateCopy | None:
        text = self._read(self._config, FILE) or (None if self.has_nodes else self._read(self._data, FILE))
        try:
            return StateCopy.unpack(text, self._stack) if text else None
        except (ValueError, zlib.error) as error:
            log.warning("a copy of the state of stack %s is damaged, and the next update replaces it: %s", self._stack, error)
            return None

    @cached_property
    def accepted_passwords(self) -> dict[str, set[str]]:
        """The hashes in the nodes' ACL file, by user."""
        lines = map(str.split, (self._read(self._config, "data/users.acl") or "").splitlines())
        return {words[1]: {word[1:] for word in words if word.startswith("#")} for words in lines if len(words) > 1}

    def write(self, copy: StateCopy, beside_data: bool = False) -> None:
        if volume := self._data if beside_data else self._config:
            with self._mounted(volume) as container:
                line = f"{copy.pack()}\n"  # `read_from` would fetch a text without the end of its line twice
                container.put_archive(CONFIG, archive({FILE: line}, ROOT_ONLY))

    def _read(self, volume: str | None, path: str) -> str | None:
        if volume is None or not (self._containers or self._image):
            return None
        try:
            with self._mounted(volume) as container:
                return read_from(container, path, CONFIG)
        except FolderMissing as error:
            log.info("the copy of the state of stack %s cannot be read: %s", self._stack, error)
            self.missing_folder = error
            return None

    @cached_property
    def _image(self) -> str:
        """Any image: the container that mounts a volume is never started."""
        images = [container["ImageID"] for container in self._containers] or self._client.api.images(quiet=True)
        return str(images[0]) if images else ""

    @contextmanager
    def _mounted(self, volume: str) -> Iterator[Container]:
        """Yield a container with the volume mounted at CONFIG, reusing the carrier container if possible."""
        carriers = [container for container in self._containers if f"/redis-{self._stack}-carrier" in container["Names"]]
        if carriers and volume == self._config:
            yield self._client.containers.prepare_model(carriers[0])
            return
        labels, mounts = owned_objects.labels(VOLUME_WRITER, self._stack), [Mount(volume, CONFIG, writable=True)]
        description = ContainerDescription(image=self._image, command=["true"], labels=labels, mounts=mounts)
        with temporary_container(self._client, description) as container:
            yield container


def _holds_data(entry: dict[str, Any]) -> bool:
    return bool(entry["Labels"].get(f"{LABEL_PREFIX}.shard", "0") != "0")
