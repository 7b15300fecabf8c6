"""Restores a backup into a running stack: by exchanging files when the shards are the same, else key by key."""

from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore.by_copy import restore_by_copy
from topologies.backup.restore.by_files import FileRestoreResult, restore_by_files
from topologies.backup.restore.compatibility import FilesDoNotFit, require_restorable
from topologies.backup.restore.entry_trial import require_readable_entries
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.restore.prepare_nodes import start_stopped_nodes
from topologies.backup.stack_backups import StackBackups
from topologies.data.copy.copy_snapshots import CopyResult
from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, Unreachable, UsageError
from topologies.health.observing.observation import abandon_advice, observe_stack
from topologies.operations.converge.closed_nodes import open_next_starts, open_nodes
from topologies.remedies import by_hand
from topologies.servers.closed_for_restore import is_copied_by_key
from topologies.stack.inventory import Access
from topologies.stack.lock import RESTORE
from topologies.stack.stack import locks_of
from topologies.util.plural import plural
from topologies.util.progress import Report


def restore(
    backups: StackBackups, access: Access, manifest: Manifest, report: Report, *, options: RestoreOptions
) -> FileRestoreResult | CopyResult:
    """Restore a backup into the running stack of `access`; for the errors see `restore_by_files`."""
    require_restorable(manifest, access.inventory)
    require_readable_entries(backups, access.inventory, manifest, report, options=options)
    try:
        return restore_by_files(backups, access, manifest, report, options=options)
    except FilesDoNotFit as error:
        if options.shard is not None:
            raise
        report(f"{error!s}: copying every key to the shard where it belongs")
    if options.job:
        options.job.close()  # a stack runs at most two jobs, and the copy starts its own
    return restore_by_copy(backups, access, manifest, report, options=options)


def abandon(access: Access, *, accepts_loss: bool = False) -> list[str]:
    """Open nodes that an unfinished restore has closed, with the data that they hold now; returns their names.

    If a stopped node does not start, the others are opened, and Unreachable is raised. After a copy key by key, raises
    UsageError unless the user `accepts_loss`.
    """
    with locks_of(access).hold(RESTORE):
        containers = Containers(access.inventory)
        try:
            start_stopped_nodes(access, containers)  # only a running node can be opened
        except (Unreachable, CheckFailed) as error:
            opened = ", ".join(_open_running_nodes(access, containers, accepts_loss)) or "no node"
            raise Unreachable(f"opened {opened}, but a stopped node stays closed: ", error) from None
        return _open_running_nodes(access, containers, accepts_loss)


def _open_running_nodes(access: Access, containers: Containers, accepts_loss: bool) -> list[str]:
    observation = observe_stack(access)
    if not accepts_loss and any(is_copied_by_key(node.closed_for) for node in observation.nodes):
        keys = sum(node.keys for node in observation.nodes if node.is_primary)
        raise UsageError(
            f"stack {observation.stack} stays closed, because a copy key by key deletes the former data first: it holds "
            f"{plural(keys, 'key')}",
            by_hand("run the same `replay` or `restore` again"),
            abandon_advice(observation, when="to open it as it is"),
        )
    closed = [access.inventory.node(node.name) for node in observation.closed_nodes]
    open_nodes(access, containers, closed)
    # An earlier release could leave nodes that were open, but closed from their next start.
    open_next_starts(containers, [node for node in access.inventory.data_nodes if observation.of(node.name).reachable])
    return [node.name for node in closed]
