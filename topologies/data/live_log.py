"""Fetches the append-only file that shows what a stack has written since it left a replication history."""

import logging
import shlex
import tarfile
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from docker.errors import APIError

from topologies.data.lost_end import LiveLog, Log
from topologies.docker.containers.node_containers import DATA, Containers
from topologies.docker.containers.unpack import unpack_files
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import ToolkitError, Unreachable
from topologies.stack.inventory import Inventory, NodeEntry

_DESCRIBE = f"""\
cd {DATA}
[ -e "$record" ] || exit 0
read -r bytes _ offset _ < "$record"
read -r bytes_at_start _ 2>/dev/null < "$record.vouched"
echo "${{offset:-0}} ${{bytes_at_start:-${{bytes:-0}}}}"
parts=$(grep ' type [bi]' appendonlydir/appendonly.aof.manifest 2>/dev/null | cut -d ' ' -f 2)
base=appendonlydir/$(printf '%s\\n' "$parts" | grep -F .base.)
latest=histories/$(ls -t histories | grep -vF . | head -n 1)
[ "$record" -nt "$base" ] && [ "$record" != "$latest" ] && [ -f "$base" ] || exit 0
stat -c %s "$base"
printf '%s\\n' "$parts" | grep -F .incr."""
"""Prints a node's last offset and log size in a history (topologies/node/history.sh). If it has left that history and still
has the same log, the size of the base and the names of the incremental files follow."""

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Member:
    """A node that has been part of a history up to `offset`, when its log had `log_bytes`. That log may have been rewritten."""

    node: NodeEntry
    offset: int
    log_bytes: int
    base_bytes: int = 0
    increments: tuple[str, ...] = ()


def find_members(inventory: Inventory, history: str) -> list[Member]:
    """The nodes that answer, and have been part of that history."""
    containers = Containers(inventory)
    members = []
    for node in inventory.data_nodes:
        try:
            words = containers.run(node, f"record=histories/{shlex.quote(history)}\n{_DESCRIBE}").split()
        except ToolkitError as error:
            log.info("the log of %s cannot be read: %s", node.name, error)
            continue
        if len(words) > 3:
            members.append(Member(node, int(words[0]), int(words[1]), int(words[2]), tuple(words[3:])))
        elif words:
            members.append(Member(node, int(words[0]), int(words[1])))
    return members


def fetch_live_log(inventory: Inventory, members: Iterable[Member], folder: Path) -> LiveLog | None:
    """Copy the log of the member that came closest to the branch. None if all have rewritten theirs. Raises Unreachable."""
    with_log = [member for member in members if member.increments and member.log_bytes]
    if not with_log:
        return None
    member = max(with_log, key=lambda member: member.offset)
    api = StackEngines(inventory).of(member.node).api
    try:
        for name in member.increments:
            unpack_stream(api.get_archive(member.node.container, f"{DATA}/appendonlydir/{name}")[0], folder)
    except (APIError, OSError, tarfile.TarError) as error:
        raise Unreachable(f"the append-only file of {member.node.name} cannot be copied to {folder}: {error}") from None
    return LiveLog(Log([folder / name for name in member.increments], member.base_bytes), member.log_bytes)


def unpack_stream(chunks: Iterable[bytes], folder: Path) -> None:
    """Unpack a tar archive from a container. Raises OSError and TarError."""
    with tempfile.TemporaryFile(dir=folder) as packed:
        packed.writelines(chunks)
        packed.seek(0)
        with tarfile.open(fileobj=packed) as archive:
            unpack_files(archive, folder)
