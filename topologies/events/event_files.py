"""Reads and appends to the event files on the volumes of one Docker host (topologies/node/event_files.sh).

Nodes are found by their labels, and need neither a running server nor a container.
"""

import io
import tarfile
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from docker.errors import APIError, NotFound

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Mount, start_container, temporary_container
from topologies.docker.volumes.volume_files import FOLDER, READS, VOLUME_READER
from topologies.errors import CheckFailed, Unreachable
from topologies.events.location import Location
from topologies.paths import NODE_SCRIPTS
from topologies.plan.config_files import DATA
from topologies.plan.nodes import LABEL_PREFIX, TEMPORARY_REPLICA
from topologies.stack.inventory import Engine
from topologies.util.event_record import Record, parse_records

EVENTS = "events"
"""The folder on a volume."""
NODE_LABEL = f"{LABEL_PREFIX}.node"
SHARD_LABEL = f"{LABEL_PREFIX}.shard"
_APPEND = f"""\
[ -e {DATA}/identity ] || {{ echo no server has run on this volume >&2; exit 1; }}
umask 077
while [ $# -gt 0 ]; do append_event "$1" "$2" || exit 1; shift 2; done"""
"""A volume on which no server has run must stay empty, because a restore and `data.folder` rely on that."""


@dataclass(frozen=True)
class FoundNode:
    """A node on a Docker host. It has a `volume` only while it has no `container`."""

    name: str
    is_sentinel: bool
    container: str = ""
    state: str = ""
    volume: str = ""

    @property
    def is_running(self) -> bool:
        return self.state == "running"

    @property
    def has_server(self) -> bool:
        return self.state in ("running", "paused")


def find_nodes(client: Any, location: Location) -> list[FoundNode]:
    """The nodes of a stack that have a container or a volume on this host. Those that stay when a stack shrinks come first."""
    own = {"label": [f"{LABEL_PREFIX}.stack={location.stack}", f"{LABEL_PREFIX}.owner={location.owner}", NODE_LABEL]}
    found = {}
    for volume in client.api.volumes(filters=own).get("Volumes") or ():
        name = volume["Labels"][NODE_LABEL]
        found[name] = FoundNode(name, volume["Labels"].get(SHARD_LABEL) == "0", volume=volume["Name"])
    for container in client.api.containers(all=True, filters=own):
        labels = container["Labels"]
        if TEMPORARY_REPLICA not in labels:
            name = labels[NODE_LABEL]
            found[name] = FoundNode(name, labels.get(SHARD_LABEL) == "0", container["Id"], container["State"])
    return sorted(found.values(), key=lambda node: (len(node.name), node.name))


def read_node(client: Any, stack: str, node: FoundNode) -> list[Record]:
    """Raises a ToolkitError, or Docker's errors."""
    if node.container:
        return read_folder(client, node.container, DATA, node.name)
    return read_volume(client, stack, node.volume, node.name)


def read_volume(client: Any, stack: str, volume: str, node: str = "") -> list[Record]:
    """Read through a container that is never started, so that any image will do."""
    images = client.api.images(quiet=True)
    if not images:
        raise Unreachable("its Docker host has no image with which to open a volume")
    labels = owned_objects.labels(VOLUME_READER, stack)
    reader = ContainerDescription(image=images[0], command=["true"], labels=labels, mounts=[Mount(volume, FOLDER)])
    with temporary_container(client, reader) as container:
        return read_folder(client, str(container.id), FOLDER, node)


def read_folder(client: Any, container: str, mount: str, node: str = "") -> list[Record]:
    """The records on the volume at `mount`, by time. Docker's archive breaks off if a file changes, and is then read again."""
    for _ in range(READS):
        try:
            chunks, _stat = client.api.get_archive(container, f"{mount}/{EVENTS}")
        except NotFound:
            client.api.inspect_container(container)  # raises if the container is what is missing
            return []
        with suppress(tarfile.ReadError):
            return sorted(_records_in(b"".join(chunks), node), key=lambda record: record.at)
    raise Unreachable("its event files changed each time that Docker read them")


def _records_in(archive: bytes, node: str) -> list[Record]:
    records: list[Record] = []
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        for member in files:
            if member.isfile() and (file := files.extractfile(member)):
                records += parse_records(node, file.read().decode(errors="replace"))
    return records


def append(client: Any, stack: str, node: FoundNode, records: Sequence[tuple[str, Record]], engine: Engine | None) -> None:
    """Append each record to the file of its subject. Raises a ToolkitError, or Docker's errors.

    `engine` has the image for a node without a container.
    """
    script = f"DATA={DATA}\n{(NODE_SCRIPTS / 'event_files.sh').read_text(encoding='utf-8')}\n{_APPEND}"
    command = ["sh", "-c", script, "events"]
    for subject, record in records:
        command += [subject, record.line]
    if node.is_running:
        _run_in(client, node, command)
        return

    if node.container:
        found = client.api.inspect_container(node.container)
        image = found["Image"]
        user = found["Config"]["User"]
        volume = next(mount["Name"] for mount in found["Mounts"] if mount["Destination"] == DATA)
    elif engine:
        image = client.api.inspect_image(engine.image)["Id"]  # raises, so that a missing image is not built for this
        user = engine.user
        volume = node.volume
    else:
        raise CheckFailed(f"the image of {node.name} is unknown")
    labels = owned_objects.labels(VOLUME_READER, stack)
    mounts = [Mount(volume, DATA, writable=True)]
    # It removes itself, because the caller may end first, and a container that is left would keep the volume from being deleted.
    writer = ContainerDescription(image=image, command=command, user=user, labels=labels, mounts=mounts, auto_remove=True)
    with suppress(NotFound):  # It has ended already.
        start_container(client, writer).wait(condition="removed")


def _run_in(client: Any, node: FoundNode, command: Sequence[str]) -> None:
    try:
        execution = client.api.exec_create(node.container, command)
        output = client.api.exec_start(execution)
        code = client.api.exec_inspect(execution)["ExitCode"]
    except APIError as error:
        raise CheckFailed(f"nothing can be run in {node.name}: {error.explanation or error}") from None
    if code:
        raise CheckFailed(f"{node.name} has not taken the record: {output.decode(errors='replace').strip()}")
