"""Removes the kept files that a drill has caused, if they hold nothing of the user's that the stack lacks.

Some faults lose writes within their objectives. Where those were the drill's own, nobody has to decide about them.
"""

from collections.abc import Collection, Iterator

from topologies.data.kept_folders import delete_folder
from topologies.data.kept_merge import merge_folder
from topologies.docker.containers.node_containers import Containers
from topologies.docker.volumes.kept_files import KeptFiles, has_reviewed, list_kept_files
from topologies.errors import ToolkitError
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.stack.inventory import Access
from topologies.util.plural import plural
from topologies.util.waiting import wait_until

REVIEW_SECONDS = 30
POLL_SECONDS = 0.5


def undecided_folders(access: Access) -> dict[str, KeptFiles]:
    inventory = access.inventory
    return {kept.name: kept for kept in list_kept_files(inventory, [node.name for node in inventory.data_nodes]).undecided}


def remove_own_kept_files(access: Access, earlier: Collection[str]) -> Iterator[str]:
    """Yields a note for each folder that stays for a person. Folders called `earlier` were there before the drill."""
    advice = f"`{Remedy.MERGE_KEPT(access.inventory.stack, '--dry-run').command()}` shows them"
    try:
        wait_until("the nodes to review their files", lambda: _unreviewed(access), REVIEW_SECONDS, POLL_SECONDS)
        for name, kept in undecided_folders(access).items():
            if name in earlier:
                continue
            findings = merge_folder(access.inventory, kept, access, dry_run=True)
            if count := len(findings.changed_keys) + len(findings.conflicts) + len(findings.lost_commands):
                yield f"The kept files {name} have {plural(count, 'key')} of applications that are missing or differ; {advice}."
            else:
                delete_folder(access.inventory, kept)
    except ToolkitError as error:
        yield f"Files that nodes have kept could not be compared with the stack: {error!s}; {advice}."


def _unreviewed(access: Access) -> str:
    """The replicas whose pinned files are still those from before their last full sync."""
    containers = Containers(access.inventory)
    return ", ".join(
        node.name
        for node in observe_stack(access).answering
        if (link := node.replication) and link.link_up and not node.is_primary
        if not has_reviewed(containers, access.inventory.node(node.name), (link.replication_id, link.promoted_from))
    )
