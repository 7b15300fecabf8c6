"""Proves that nodes with a bug in loading data read a backup of another version, before they get its files."""

from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore.extract import extracted
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.stack_backups import StackBackups
from topologies.data.scratch_server import scratch_server
from topologies.data.unreadable_entries import may_misread
from topologies.stack.inventory import Inventory
from topologies.util.progress import Report


def require_readable_entries(
    backups: StackBackups, inventory: Inventory, manifest: Manifest, report: Report, *, options: RestoreOptions
) -> None:
    """Load each snapshot into a scratch server of the stack's engine. Raises UnreadableEntry."""
    engine = inventory.temporary_engine
    if not may_misread((engine.name, engine.version), (manifest.engine, manifest.version)):
        return
    if options.job:
        options.job.close()  # a stack runs at most two jobs, and this starts its own
    for shard in manifest.shards:
        report(f"shard {shard.shard}: trying whether {engine.name} {engine.version} reads the data of version {manifest.version}")
        with (
            extracted(backups, manifest, [shard], report, restoring=True) as (content,),
            scratch_server(inventory.stack, f"trial-{shard.shard}", engine, content),
        ):
            pass
