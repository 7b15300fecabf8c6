"""Makes one backup: snapshots of all shards, straight into the repository, and then the manifest.

The manifest is written last. Snapshots without one belong to an interrupted run: they are not listed, and the next run removes
them.
"""

import contextlib
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from topologies.backup.job.expiry_sample import sample_expiries
from topologies.backup.job.protocol import Watch
from topologies.backup.job.shard_snapshots import ShardSnapshots
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.job.snapshot_stream import StreamBroken
from topologies.backup.job.source_nodes import NodeReport, ask_nodes, catch_up, choose_sources, slots_served
from topologies.backup.repository.catalogue import MANIFEST_FILE, tags_of
from topologies.backup.repository.manifest import INTERRUPTED, Manifest, ShardRecord, gaps, skew_seconds
from topologies.backup.repository.restic import Repository
from topologies.errors import Busy, CheckFailed, ToolkitError
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import Slots
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report
from topologies.util.waiting import Deadline, retry

USER = "backup"
FAILOVER_SECONDS = 30.0
POLL_SECONDS = 0.5

Judge = Callable[[Manifest], str]
"""Says why a new backup is suspect; empty if it is not."""


def create(
    access: Access,
    settings: BackupSettings,
    repository: Repository,
    backup_id: str,
    report: Report,
    watch: Watch,
    judge: Judge,
    *,
    copies: SnapshotCopies,
) -> Manifest:
    """Back the stack up; returns the manifest of a complete backup.

    Raises what went wrong, after storing a manifest that says so, if the repository still accepts one.
    """
    began = time.time()
    inventory = access.inventory
    with Fleet(access, inventory.data_nodes, user=USER) as fleet:
        nodes = ask_nodes(fleet, inventory)
        slots = slots_served(nodes)
        chosen = choose_sources(nodes, inventory, settings.source, settings.max_lag_seconds)
        current = catch_up(fleet, chosen, nodes, settings.max_lag_seconds, report)
        sources = [replace(source, expiries=sample_expiries(access, source.node, USER)) for source in current]
        snapshots = ShardSnapshots(access, settings, repository, backup_id, report, watch, copies)
        failure: BaseException | None = None
        try:
            snapshots.take(fleet, sources)
            if not _slots_stayed(fleet, inventory, slots):
                raise CheckFailed(
                    "slots moved while the backup was made, so keys may be in two snapshots or in none; make another backup"
                )
        except Busy:  # the stack is closed for a restore, so nothing was begun
            raise
        except BaseException as error:  # also an interrupt: the backup is marked as failed first
            failure = error
    manifest = _manifest(inventory, backup_id, began, nodes, snapshots, len(sources), settings, failure)
    if failure is None and (missing := gaps(manifest)):
        failure = CheckFailed("; ".join(missing))
        manifest = manifest.model_copy(update={"state": "failed", "reason": str(failure)})
    if failure is not None:
        with contextlib.suppress(ToolkitError):  # perhaps the repository is what failed
            store_manifest(repository, manifest, inventory.owner)
        raise failure
    copies.finish(manifest)
    manifest = manifest.model_copy(update={"suspicion": judge(manifest) or None})
    store_manifest(repository, manifest, inventory.owner)
    return manifest


def create_with_retry(
    access: Access,
    settings: BackupSettings,
    repository: Repository,
    new_id: Callable[[], str],
    report: Report,
    watch: Watch,
    judge: Judge,
    *,
    copies: SnapshotCopies,
) -> Manifest:
    """Run `create`, and retry once if a snapshot stream breaks.

    That happens when the source dies or is promoted. The interrupted backup stays in the catalogue as failed.
    """
    try:
        return create(access, settings, repository, new_id(), report, watch, judge, copies=copies)
    except StreamBroken as error:
        report(f"{error!s}; the backup is repeated")
    _await_sources(access, settings)
    return create(access, settings, repository, new_id(), report, watch, judge, copies=copies)


def _await_sources(access: Access, settings: BackupSettings) -> None:
    """Wait for the end of a failover. When it takes too long, the next attempt says which shard cannot be read."""
    with Fleet(access, access.inventory.data_nodes, user=USER) as fleet, contextlib.suppress(ToolkitError):

        def choose() -> None:
            nodes = ask_nodes(fleet, access.inventory)
            slots_served(nodes)
            choose_sources(nodes, access.inventory, settings.source, settings.max_lag_seconds)

        retry("a source for every shard", choose, FAILOVER_SECONDS, POLL_SECONDS, on=ToolkitError)


def _slots_stayed(fleet: Fleet, inventory: Inventory, before: tuple[Slots, ...]) -> bool:
    """Whether slots are still grouped into the same shards. Waits out a possible failover while a node is unreachable."""
    deadline = Deadline("the end of a failover", FAILOVER_SECONDS, POLL_SECONDS)
    while slots_served(nodes := ask_nodes(fleet, inventory)) != before:
        silent = [name for name, answer in nodes.items() if isinstance(answer, ToolkitError)]
        if not silent or not deadline.pause(f"{', '.join(silent)} silent"):
            return False
    return True


def store_manifest(repository: Repository, manifest: Manifest, owner: str) -> str:
    """Store the entry that makes a set of snapshots a backup; returns its id."""
    suspect = "yes" if manifest.suspicion else "no"
    tags = tags_of(manifest.stack, manifest.id, "manifest", state=manifest.state, owner=owner, suspect=suspect)
    return repository.store_text(MANIFEST_FILE, manifest.model_dump_json(indent=1), tags)


def _reason(failure: BaseException) -> str:
    return INTERRUPTED if isinstance(failure, KeyboardInterrupt) else str(failure) or type(failure).__name__


def _manifest(
    inventory: Inventory, backup_id: str, began: float, nodes: dict[str, NodeReport | ToolkitError],
    snapshots: ShardSnapshots, shard_count: int, settings: BackupSettings, failure: BaseException | None,
) -> Manifest:  # fmt: skip
    running = {one.info.version for one in nodes.values() if isinstance(one, NodeReport)}
    versions = sorted(running, key=lambda version: [int(number) for number in re.findall(r"\d+", version)])
    records = _in_order(snapshots.records)
    reason = None if failure is None else _reason(failure)
    return Manifest(
        id=backup_id,
        state="failed" if reason else "complete",
        reason=reason,
        stack=inventory.stack,
        topology=inventory.topology,
        engine=inventory.engine.name,
        version=versions[-1] if versions else inventory.engine.version,
        began=began,
        ended=time.time(),
        skew_seconds=skew_seconds(records),
        consistent=bool(settings.pause_milliseconds) and reason is None,
        pause_seconds=snapshots.pause_seconds,
        shards=records,
        shard_count=shard_count,
        users=inventory.users.get("data", {}),
        parameters=inventory.parameters,
        modules=tuple(sorted({name for one in nodes.values() if isinstance(one, NodeReport) for name in one.modules})),
        spec=inventory.spec,
    )


def _in_order(records: Sequence[ShardRecord]) -> tuple[ShardRecord, ...]:
    return tuple(sorted(records, key=lambda one: one.shard))
