"""Lists the folders in which nodes have kept the data files that a full sync has replaced."""

import re
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Literal, cast, get_args

from topologies.docker.containers.node_containers import DATA, Containers
from topologies.errors import ToolkitError
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.byte_sizes import format_bytes
from topologies.util.waiting import wait_until

Verdict = Literal["lacking", "unknown", "covered", "merged", "conflicts"]

_KEPT = f"{DATA}/kept"
_LIST_KEPT = f"""\
for folder in {_KEPT}/*; do
    [ -d "$folder" ] || continue
    written=$(stat -c %Y "$folder"/appendonlydir/*.aof "$folder"/*.rdb "$folder"/*/*.rdb 2>/dev/null | sort -n | tail -n 1)
    printf '%s\\t%s\\t%s\\n' "${{written:-0}}" "$(cat "$folder/verdict" 2>/dev/null)" "$(du -skl "$folder")"
done"""
"""The folders of topologies/node/kept_files.sh. There may be none."""
_AT_ONCE = 8
REVIEW_SECONDS = 5
"""How long a node may take to keep its files after a full sync. It usually takes less than a second."""


@dataclass(frozen=True)
class KeptFiles:
    """A folder with data files that a full sync has replaced.

    The stack is `lacking` about `lacking_bytes` of their writes, or has them `covered`, or a person has `merged` them, perhaps
    all but some `conflicts`. The verdict is `unknown` when the node could not tell, as for all folders of release 0.4.
    `written_at` is the Unix time of their last change, and 0 when a release before 0.10 has deleted them for lack of disk space.
    """

    node: str
    container: str
    path: str
    bytes: int
    verdict: Verdict = "unknown"
    lacking_bytes: int = 0
    written_at: int = 0

    @property
    def name(self) -> str:
        return f"{self.node}/{PurePosixPath(self.path).name}"

    @property
    def is_undecided(self) -> bool:
        return self.verdict in ("lacking", "unknown", "conflicts")

    @property
    def has_lost_deletes(self) -> bool:
        """Releases before 0.10 did not tell lost deletes from those that a server logs for keys that expire."""
        return self.verdict == "covered" and self.lacking_bytes > 0

    @property
    def has_data(self) -> bool:
        return self.written_at > 0

    @property
    def meaning(self) -> str:
        """The verdict as the end of a sentence about the files."""
        if self.has_lost_deletes:
            return (
                f"hold about {format_bytes(self.lacking_bytes)} of deletes that the stack lacks. Unless those keys had expired, "
                "they are back"
            )
        return {
            "lacking": f"hold about {format_bytes(self.lacking_bytes)} of writes that the stack lacks",
            "unknown": "may hold writes that the stack lacks",
            "covered": "hold no writes that the stack lacks",
            "merged": "were merged into the stack",
            "conflicts": "hold lost writes that conflict with the stack's data",
        }[self.verdict] + ("" if self.has_data else "; they were deleted, because the disk was nearly full")


@dataclass(frozen=True)
class KeptListing:
    """`unknown` has the reason for each node whose volume could not be read."""

    folders: tuple[KeptFiles, ...] = ()
    unknown: tuple[str, ...] = ()

    @property
    def undecided(self) -> tuple[KeptFiles, ...]:
        return tuple(kept for kept in self.folders if kept.is_undecided)

    @property
    def warnings(self) -> tuple[str, ...]:
        return tuple(f"kept files cannot be listed: {reason}" for reason in self.unknown[:1])


def has_reviewed(containers: Containers, node: NodeEntry, histories: Collection[str]) -> bool:
    """Whether a replica has dealt with the files from before its last full sync. Until then, a listing lacks their folder.

    `histories` are its server's present and former replication id.
    """
    note = containers.run(node, f"cat {DATA}/pinned/note 2>/dev/null || :").split()
    return not note or note[0] in histories


def list_kept_files(
    inventory: Inventory, running: Collection[str], new_links: Mapping[str, Collection[str]] | None = None
) -> KeptListing:
    """List the kept folders on the `running` data nodes.

    `new_links` has the histories of the replicas that first get the time to review their files.
    """
    containers = Containers(inventory)

    def await_review(node: NodeEntry, histories: Collection[str]) -> None:
        def missing() -> str:
            return "" if has_reviewed(containers, node, histories) else "it has only just copied its primary"

        wait_until(f"{node.name} to review its files", missing, REVIEW_SECONDS)

    def list_on(node: NodeEntry) -> KeptListing:
        try:
            if new_links and node.name in new_links:
                await_review(node, new_links[node.name])
            lines = [] if containers.lacks(node, _KEPT) else containers.run(node, _LIST_KEPT).splitlines()
        except ToolkitError as error:
            return KeptListing(unknown=(str(error),))
        return KeptListing(tuple(filter(None, (parse_folder(node, line) for line in lines))))

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        parts = list(pool.map(list_on, [node for node in inventory.data_nodes if node.name in running]))
    return KeptListing(
        tuple(kept for part in parts for kept in part.folders), tuple(reason for part in parts for reason in part.unknown)
    )


def parse_folder(node: NodeEntry, line: str) -> KeptFiles | None:
    """Parse a line of the listing; None for a folder that the node deleted meanwhile. Pure."""
    found = re.fullmatch(r"(\d+)\t(\w*) ?(\d*)[^\t]*\t(\d+)\t(.+)", line)
    if found is None:
        return None
    written_at, word, lacking_bytes, kilobytes, path = found.groups()
    verdict = cast(Verdict, word if word in get_args(Verdict) else "unknown")
    return KeptFiles(node.name, node.container, path, int(kilobytes) * 1024, verdict, int(lacking_bytes or 0), int(written_at))
