"""Reads the data volumes of nodes: whether they exist, how full their disks are, and how new their files are."""

__lazy_modules__ = ["topologies.docker.containers.container", "topologies.docker.volumes.volume_files"]

import logging
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

from docker.errors import DockerException, NotFound

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, FolderMissing, Mount, run_container
from topologies.docker.containers.node_containers import DATA, READ_WAITING, is_waiting, run_script
from topologies.docker.engine.stack_engines import StackEngines
from topologies.docker.volumes.volume_files import VOLUME_READER
from topologies.errors import ToolkitError
from topologies.stack.inventory import Inventory, NodeEntry

DOCKER_SECONDS = 5
NO_SPACE = "no space left on device"
_AT_ONCE = 8
_READ = f"""\
cd {DATA} || exit
echo free $(df -Pk . | tail -n 1 | tr -s ' ' | cut -d ' ' -f 4)
echo now $(date +%s)
echo written $(stat -c %Y appendonlydir/*.aof 2>/dev/null || stat -c %Y dump.rdb 2>/dev/null)
latest=$(ls -t histories 2>/dev/null | grep -vF . | head -n 1)
[ -z "$latest" ] || echo history $latest $(stat -c %Y histories/$latest) $(cat histories/$latest)"""

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Position:
    """The last sample that a node has recorded while it was in sync (topologies/node/history.sh).

    `log_bytes` was the size of its append-only file. `written` is the offset at which the files last changed.
    """

    history: str
    log_bytes: int
    written: int
    offset: int


@dataclass(frozen=True)
class Volume:
    """A node's data volume. What is None is unknown.

    `age_seconds` is the time since its data was last current, by the clock of its own host. `is_waiting`: the node starts no
    server, because a replica may have newer data and nobody has promoted it. `is_unmounted`: its subfolder of `data.folder`
    is missing.
    """

    is_gone: bool = False
    free_bytes: int | None = None
    age_seconds: int | None = None
    position: Position | None = None
    is_waiting: bool = False
    is_unmounted: bool = False


def read_volumes(inventory: Inventory, nodes: Iterable[NodeEntry]) -> dict[str, Volume]:
    """The volumes by node. A node is left out if its Docker engine does not answer."""
    engines = StackEngines(inventory, DOCKER_SECONDS)

    def read(node: NodeEntry) -> tuple[str, Volume | None]:
        try:
            engine = engines.of(node)
            if not has_volume(engine, node.volume):
                return node.name, Volume(is_gone=True)
        except (ToolkitError, DockerException, OSError) as error:
            log.info("whether the volume of %s exists is unknown: %s", node.name, error)
            return node.name, None
        try:
            return node.name, _read_files(engine, inventory, node)
        except FolderMissing:
            return node.name, Volume(is_unmounted=True)
        except (ToolkitError, DockerException, OSError) as error:
            log.info("the volume of %s cannot be read: %s", node.name, error)
            return node.name, Volume(free_bytes=0 if NO_SPACE in str(error).lower() else None)  # Docker itself needs room

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return {name: volume for name, volume in pool.map(read, nodes) if volume}


def has_volume(engine: Any, name: str) -> bool:
    try:
        engine.api.inspect_volume(name)
    except NotFound:
        return False
    return True


def _read_files(engine: Any, inventory: Inventory, node: NodeEntry) -> Volume:
    """Raises NotFound without the node's container. Only that keeps the volume from being removed, and then created anew."""
    container = engine.containers.get(node.container)
    if container.status == "running":
        code, printed = run_script(container, f"{_READ}\n{READ_WAITING}")
        if code != 0:
            raise ToolkitError(printed)
        return replace(parse_volume(printed), is_waiting=is_waiting(container, printed))
    reader = ContainerDescription(
        image=container.attrs["Image"],
        command=["sh", "-c", _READ],
        user=container.attrs["Config"]["User"],
        labels=owned_objects.labels(VOLUME_READER, inventory.stack),
        mounts=[Mount(node.volume, DATA)],
    )
    return parse_volume(run_container(engine, reader).decode(errors="replace"))


def parse_volume(printed: str) -> Volume:
    """Parse what the script prints. A record that a power loss has cut short counts as missing. Pure."""
    lines = {name: words for name, *words in map(str.split, filter(str.strip, printed.splitlines()))}
    numbers = {name: [int(word) for word in words[name == "history" :] if word.isdecimal()] for name, words in lines.items()}
    written_at, position = max(numbers.get("written", ()), default=None), None
    if written_at and len(record := numbers.get("history", [])) == 5:
        sampled_at, log_bytes, written, offset, _ = record
        # A start may touch the files, and a stop writes a snapshot of data that may be old.
        written_at, position = min(written_at, sampled_at), Position(lines["history"][0], log_bytes, written, offset)
    age = max(0, numbers["now"][0] - written_at) if written_at and numbers.get("now") else None
    return Volume(free_bytes=next((1024 * free for free in numbers.get("free", ())), None), age_seconds=age, position=position)
