"""Text files that the nodes keep on their volumes, read through the engine without starting anything."""

import dataclasses
import io
import tarfile
from collections.abc import Sequence
from contextlib import suppress

import docker
from docker.errors import NotFound
from docker.models.containers import Container

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Mount, temporary_container
from topologies.docker.engine.engine_state import EngineState, FoundVolume, stack_of
from topologies.errors import Unreachable
from topologies.plan.config_files import CONFIG, DATA
from topologies.plan.nodes import LABEL_PREFIX, Plan

VOLUME_READER = "volume-reader"
"""Purpose of the containers that this module creates."""
FOLDER = "/volumes"
VOLUMES_AT_ONCE = 8
"""Volumes per reader container. Creating a container is slow, but Docker remounts all its volumes for every file read."""
READS = 5
"""Attempts to read a file that changes meanwhile."""
LEFT = "left the stack\n"
"""Replaces the content of the identity file when a node has left; see `left_volumes.py`."""


def read_file(client: docker.DockerClient, stack: str, volume: str, image: str, path: str) -> str | None:
    """A text file of a volume of `stack`; None when it does not exist. `image` is any image of the engine."""
    return read_files(client, stack, [volume], image, path)[volume]


def read_files(client: docker.DockerClient, stack: str, volumes: Sequence[str], image: str, path: str) -> dict[str, str | None]:
    """The same file of several volumes, by volume."""
    found: dict[str, str | None] = {}
    for start in range(0, len(volumes), VOLUMES_AT_ONCE):
        several = volumes[start : start + VOLUMES_AT_ONCE]
        mounts = [Mount(volume, f"{FOLDER}/{volume}") for volume in several]
        reader = ContainerDescription(
            image=image, command=["true"], labels=owned_objects.labels(VOLUME_READER, stack), mounts=mounts
        )
        with temporary_container(client, reader) as container:
            found |= {volume: read_from(container, f"{volume}/{path}", FOLDER) for volume in several}
    return found


def declared_maxmemory(client: docker.DockerClient, state: EngineState, plan: Plan) -> int | None:
    """The maxmemory in the files of the last update; None when the stack has none on this engine."""
    if all(container.name != plan.carrier for container in state.containers):
        return None
    text = read_from(client.containers.get(plan.carrier), "data/declared.conf", CONFIG) or ""
    return next((int(line.split()[1]) for line in text.splitlines() if line.startswith("maxmemory ")), None)


def read_from(container: Container, path: str, folder: str = DATA) -> str | None:
    """A text file of a container, which need not run; None if it does not exist. Raises Unreachable.

    Docker finds the file, measures it and reads it in three steps. If the file is removed or gets shorter between them, the
    archive is empty or breaks off, and is fetched again. A file that gets longer in that instant is cut at its former size, so
    a text that ends within a line counts only when it has been read twice.
    """
    earlier = None
    for _ in range(READS):
        try:
            chunks, _stat = container.get_archive(f"{folder}/{path}")
        except NotFound:
            return None
        with suppress(KeyError, tarfile.ReadError), tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as archive:
            member = archive.extractfile(path.rpartition("/")[2])
            if member is None:
                return None
            content = member.read()
            if content.endswith(b"\n") or content == earlier:
                return content.decode()
            earlier = content
    raise Unreachable(f"{folder}/{path} of {container.name} changed each time that Docker read it; run the command again")


def any_image(state: EngineState, plan: Plan) -> str | None:
    """An image from which a container can be created to read a volume."""
    return next((state.images[name] for name in (plan.image, *sorted(state.images)) if name in state.images), None)


def with_unused_volumes(client: docker.DockerClient, state: EngineState, plan: Plan) -> EngineState:
    """The state with the identities of the stack's data volumes that no container uses."""
    containers = {container.name for container in state.containers}
    planned = {node.volume: node.container for node in plan.data_nodes}
    image = any_image(state, plan)
    if image is None:
        return state

    def is_unused(volume: FoundVolume) -> bool:
        holds_data = volume.labels.get(f"{LABEL_PREFIX}.shard", "0") != "0"
        ours = volume.name in planned or (stack_of(volume.labels) == plan.stack and holds_data)
        return ours and planned.get(volume.name, volume.name.removesuffix("-data")) not in containers

    found = read_files(client, plan.stack, [volume.name for volume in state.volumes if is_unused(volume)], image, "identity")
    volumes = (
        dataclasses.replace(volume, identity=parse_identity(found[volume.name])) if volume.name in found else volume
        for volume in state.volumes
    )
    return dataclasses.replace(state, volumes=tuple(volumes))


def with_existing_nodes(client: docker.DockerClient, state: EngineState, plan: Plan) -> EngineState:
    """The state with what the existing data nodes have recorded: who is primary, and which engine wrote their data."""
    existing = {container.name for container in state.containers}
    nodes = {node.volume: node for node in plan.data_nodes if node.container in existing}
    containers = {volume: client.containers.get(node.container) for volume, node in nodes.items()}
    primaries = frozenset(node.container for volume, node in nodes.items() if is_primary(containers[volume], plan.spec.topology))
    volumes = tuple(
        dataclasses.replace(volume, identity=parse_identity(read_from(containers[volume.name], "identity")))
        if volume.name in containers
        else volume
        for volume in state.volumes
    )
    return dataclasses.replace(state, volumes=volumes, primaries=primaries)


def parse_identity(text: str | None) -> dict[str, str]:
    """Parse the key=value lines of a data volume's identity file. Empty if the volume is unused or its node has left."""
    return dict(line.split("=", 1) for line in (text or "").splitlines() if "=" in line)


def is_primary(container: Container, topology: str) -> bool:
    """Whether the server of a data node is primary, or was when it last ran."""
    return was_primary(topology, read_from(container, "nodes.conf" if topology == "cluster" else "server.conf") or "")


def was_primary(topology: str, text: str) -> bool:
    """Whether a server was primary, by its own file: nodes.conf in a cluster, else server.conf."""
    if topology != "cluster":
        return bool(text) and not any(line.startswith(("replicaof ", "slaveof ")) for line in text.splitlines())
    # "<id> <address> myself,master - 0 0 <epoch> connected 0-5460": slots begin at the ninth word.
    return any("myself,master" in line and len(line.split()) > 8 for line in text.splitlines())
