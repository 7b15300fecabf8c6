"""The copies of the data on the nodes' volumes: how old the live files are, and which replaced ones were kept."""

from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from topologies.byte_sizes import format_bytes
from topologies.errors import ToolkitError
from topologies.health.observation import Observation
from topologies.hosts.node_containers import DATA, Containers
from topologies.stack.inventory import Inventory, NodeEntry

_KEPT = f"{DATA}/kept"
_LIST_KEPT = f"du -skl {_KEPT}/* 2>/dev/null || :"
"""The folders of topologies/node/kept_files.sh. There may be none."""
_WRITE_TIMES = f"stat -c %Y {DATA}/appendonlydir/*.aof 2>/dev/null || stat -c %Y {DATA}/dump.rdb 2>/dev/null || :"
_AT_ONCE = 8


@dataclass(frozen=True)
class KeptFiles:
    """A folder with data files that a full sync has replaced. They may hold writes that the primary lacks."""

    node: str
    container: str
    path: str
    bytes: int


@dataclass(frozen=True)
class KeptListing:
    """`unknown` has the reason for each node whose volume could not be read."""

    folders: tuple[KeptFiles, ...] = ()
    unknown: tuple[str, ...] = ()

    @property
    def hints(self) -> tuple[str, ...]:
        lines = [
            f"{kept.node} kept {format_bytes(kept.bytes)} from before a full sync: {kept.container}:{kept.path}"
            for kept in self.folders
        ]
        if self.folders:
            last = self.folders[-1]
            lines.append(
                "kept files may hold writes that the primary lacks. To read them, run "
                f"`docker cp {last.container}:{last.path} kept` and `redis-topologies replay --stack EMPTY_STACK kept`; "
                f"to delete them, `docker exec {last.container} rm -r {last.path}`"
            )
        return (*lines, *(f"kept files cannot be listed: {reason}" for reason in self.unknown[:1]))


def list_kept_files(inventory: Inventory, running: Collection[str]) -> KeptListing:
    """List the kept folders on the `running` data nodes."""
    containers = Containers(inventory)

    def list_on(node: NodeEntry) -> KeptListing:
        try:
            if containers.lacks(node, _KEPT):
                return KeptListing()
            rows = [line.split("\t", 1) for line in containers.run(node, _LIST_KEPT).splitlines()]
        except ToolkitError as error:
            return KeptListing(unknown=(str(error),))
        return KeptListing(tuple(KeptFiles(node.name, node.container, path, int(kb) * 1024) for kb, path in rows))

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        parts = list(pool.map(list_on, [node for node in inventory.data_nodes if node.name in running]))
    return KeptListing(
        tuple(kept for part in parts for kept in part.folders), tuple(reason for part in parts for reason in part.unknown)
    )


@dataclass(frozen=True)
class StaleCopy:
    """A replica that has not synced since its start. `written_at` is Unix time, or 0 with the reason in `why_unknown`."""

    node: str
    keys: int
    written_at: int = 0
    why_unknown: str = "it has no data files"

    def describe(self, now: float) -> str:
        age = f"the age of its copy is unknown ({self.why_unknown})"
        if self.written_at:
            moment, ago = datetime.fromtimestamp(self.written_at, UTC), timedelta(seconds=max(0, int(now) - self.written_at))
            age = f"its copy was last written at {moment:%Y-%m-%d %H:%M:%S} UTC, {ago} ago"
        return f"{self.node} ({self.keys:,} keys) has not been in sync since its start; {age}"


def stale_copies(observation: Observation, inventory: Inventory) -> dict[str, StaleCopy]:
    """Date each stale replica by its data files. Offsets are no help: a server that loads an AOF starts at 0."""
    copies = {}
    for node in observation.nodes:
        if not node.is_stale:
            continue
        try:
            times = Containers(inventory).run(inventory.node(node.name), _WRITE_TIMES).split()
            copies[node.name] = StaleCopy(node.name, node.keys, max(map(int, times), default=0))
        except ToolkitError as error:
            copies[node.name] = StaleCopy(node.name, node.keys, why_unknown=str(error))
    return copies
