"""The data files on forgotten hosts that answer again. They may hold writes that their nodes took after the failover."""

import shlex
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import PurePosixPath
from typing import Any

from docker.errors import DockerException

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import (
    ROOT,
    ContainerDescription,
    ContainerFailed,
    Mount,
    run_container,
    temporary_container,
)
from topologies.docker.engine.docker_client import clients_or_errors, docker_client
from topologies.docker.volumes.copy_to_volume import VOLUME_WRITER
from topologies.docker.volumes.kept_files import KeptFiles, parse_folder
from topologies.docker.volumes.volume_files import VOLUME_READER
from topologies.errors import Unreachable
from topologies.plan.config_files import DATA
from topologies.plan.nodes import LABEL_PREFIX
from topologies.stack.inventory import Inventory

MARK = "forgotten"
"""On the volume of a node that has stopped, because it has found out that its host is forgotten."""
_LIST = f"""\
for folder in {DATA} {DATA}/kept/*; do
    files=$(ls -d "$folder/appendonlydir" 2>/dev/null || ls "$folder/dump.rdb" 2>/dev/null) || continue
    written=$(stat -c %Y "$files" "$files"/* 2>/dev/null | sort -n | tail -n 1)
    printf '%s\\t%s\\t%s\\t%s\\n' "$written" "$(cat "$folder/verdict" 2>/dev/null)" "$(du -sk "$files" | cut -f 1)" "$files"
done"""
"""The node's last data files, with the verdict of node/forgotten.sh, and those that it had kept before."""


@dataclass(frozen=True)
class ForgottenFiles(KeptFiles):
    """Data files on the `volume` that a node has left on `host`. Their verdict is in the folder above `path`."""

    host: str = ""
    volume: str = ""

    @property
    def name(self) -> str:
        return "/".join((self.host, self.node, *self.folder.relative_to(DATA).parts[1:]))

    @property
    def folder(self) -> PurePosixPath:
        return PurePosixPath(self.path).parent


def list_forgotten_files(inventory: Inventory) -> Iterator[ForgottenFiles]:
    """The files on all drained hosts that answer. A drain leaves none. Raises Unreachable if a volume cannot be read."""
    drained = {name: host for name, host in inventory.declared.hosts.items() if host.drained}
    for host, client in clients_or_errors(drained).items() if drained else ():
        if not isinstance(client, Unreachable):
            yield from files_on(inventory, host, client)


def files_on(inventory: Inventory, host: str, client: Any) -> Iterator[ForgottenFiles]:
    """The files of the nodes that run elsewhere by now. Raises Unreachable."""
    labels = [f"{LABEL_PREFIX}.stack={inventory.stack}", f"{LABEL_PREFIX}.owner={inventory.owner}"]
    volumes = {volume["Name"] for volume in client.api.volumes(filters={"label": labels}).get("Volumes") or ()}
    for node in inventory.data_nodes:
        if node.volume in volumes and node.docker_host != host:
            lines = _run(inventory, client, node.volume, _LIST).splitlines()
            for kept in filter(None, (parse_folder(node, line) for line in lines)):
                yield ForgottenFiles(**asdict(kept), host=host, volume=node.volume)


def archive_of(inventory: Inventory, files: ForgottenFiles) -> Iterator[bytes]:
    """The files as a tar archive. The node's own container may be gone."""
    client = _client(inventory, files)
    with temporary_container(client, _helper(inventory, client, files.volume, "true")) as container:
        yield from container.get_archive(files.path)[0]


def run_beside(inventory: Inventory, files: ForgottenFiles, script: str) -> str:
    """Run a script in the folder that has these files, and return its output. Raises Unreachable."""
    in_folder = f"cd {shlex.quote(str(files.folder))} && {{ {script}; }}"
    return _run(inventory, _client(inventory, files), files.volume, in_folder, writes=True)


def put_beside(inventory: Inventory, files: ForgottenFiles, packed: bytes) -> None:
    """Unpack a tar archive in the folder that has these files."""
    client = _client(inventory, files)
    with temporary_container(client, _helper(inventory, client, files.volume, "true", writes=True)) as container:
        container.put_archive(str(files.folder), packed)


def _client(inventory: Inventory, files: ForgottenFiles) -> Any:
    return docker_client(inventory.declared.hosts[files.host].docker)


def _run(inventory: Inventory, client: Any, volume: str, script: str, writes: bool = False) -> str:
    try:
        return run_container(client, _helper(inventory, client, volume, script, writes)).decode()
    except (ContainerFailed, DockerException) as error:
        raise Unreachable(f"the volume {volume} at {client.api.address} cannot be opened: ", error) from None


def _helper(inventory: Inventory, client: Any, volume: str, script: str, writes: bool = False) -> ContainerDescription:
    """The host may have missed an upgrade, so the image is that of the stack's containers there."""
    own = client.api.containers(all=True, filters={"label": f"{LABEL_PREFIX}.stack={inventory.stack}", "name": "-(node|carrier)"})
    return ContainerDescription(
        image=own[0]["ImageID"] if own else inventory.engine.image,
        command=["sh", "-c", script],
        labels=owned_objects.labels(VOLUME_WRITER if writes else VOLUME_READER, inventory.stack),
        user=ROOT,
        capabilities=["DAC_OVERRIDE", "FOWNER"],  # /data is sticky in Valkey's images
        mounts=[Mount(volume, DATA, writable=writes)],
    )
