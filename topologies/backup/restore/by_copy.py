"""Restores a backup, or a moment of the archive, into a running stack of any shape, key by key.

The stack is closed to applications from before the first change until its data was compared with the source's.
"""

from collections.abc import Callable, Sequence

from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore.compatibility import require_restorable
from topologies.backup.restore.extract import extracted
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.restore.prepare_nodes import close_for_restore, start_nodes
from topologies.backup.stack_backups import StackBackups
from topologies.data.copy.copy_snapshots import CopyResult, copy_into_stack
from topologies.data.copy.key_filter import ALL_KEYS, KeyFilter
from topologies.data.copy.side_by_side import ignore
from topologies.data.copy.stream import CopyProgress
from topologies.data.scratch_content import Content
from topologies.docker.containers.node_containers import Containers
from topologies.monitoring.operations import mark_operation
from topologies.operations.converge.closed_nodes import closed_purposes, open_nodes, telling_what_stays_closed
from topologies.operations.reshard.journal import discard_restored
from topologies.operations.saving import save_copied_keys
from topologies.servers.closed_for_restore import KEYS, is_given_up, with_source
from topologies.stack.inventory import Access
from topologies.stack.lock import RESTORE, UPDATE
from topologies.stack.stack import locks_of
from topologies.util.progress import Report


def restore_by_copy(
    backups: StackBackups, access: Access, manifest: Manifest, report: Report, *, options: RestoreOptions
) -> CopyResult:
    """Make the stack of `access` hold what the backup holds; raises what `copy_into_closed_stack` raises."""
    require_restorable(manifest, access.inventory)
    report("reading the backup out of the repository")
    with extracted(backups, manifest, manifest.shards, report, restoring=True) as contents:
        name = with_source(f"{KEYS}{manifest.id}", source=backups.stack, target=access.inventory.stack)
        return copy_into_closed_stack(access, contents, options.replace, name, say=report, within_up=options.within_up)


def copy_into_closed_stack(
    access: Access,
    contents: Sequence[Content],
    replace: bool,
    name: str,
    *,
    say: Report = ignore,
    watch: CopyProgress = ignore,
    within_up: bool = False,
    key_filter: KeyFilter = ALL_KEYS,
    guard: Callable[[], None] = ignore,
) -> CopyResult:
    """Copy `contents` into a stack while applications are locked out; `name` identifies this restore.

    `within_up`: the caller is `pulumi up`. `guard` runs once applications are locked out, and may raise to prevent any change.
    Raises Busy while a conflicting command runs, and what `copy_into_stack` raises.
    """
    nodes = access.inventory.data_nodes
    with (
        locks_of(access).hold(RESTORE, within=UPDATE if within_up else None),
        mark_operation(access.inventory, "restore"),
        telling_what_stays_closed(access, say),
    ):
        unfinished = closed_purposes(access, start_nodes(access, name, say, replace=replace))

        # A stack that is still closed has no new writes, and the first attempt has already given up its old data.
        given_up = replace or (bool(unfinished) and all(map(is_given_up, unfinished)))

        def close(last_look: Callable[[], None]) -> None:
            def look() -> None:
                guard()
                last_look()

            say("closing the stack to applications")
            close_for_restore(access, nodes, name, look)

        resume = unfinished == {name}
        result = copy_into_stack(access, contents, given_up, resume, watch=watch, say=say, begin=close, key_filter=key_filter)
        discard_restored(access)
        save_copied_keys(access, say)
        open_nodes(access, Containers(access.inventory), nodes)
    return result
