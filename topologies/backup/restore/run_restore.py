"""Carries out a restore as the user has asked for it: chooses the target and the method. For the command and for Python."""

import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from topologies.backup.job.protocol import Show
from topologies.backup.job.run_job import JobContainer, run_job
from topologies.backup.point_in_time.restore_plan import StackRestorePlan
from topologies.backup.repository.manifest import Manifest, gaps
from topologies.backup.restore.by_copy import copy_into_closed_stack
from topologies.backup.restore.by_files import FileRestoreResult, choose_backup
from topologies.backup.restore.compatibility import require_restorable, require_shard
from topologies.backup.restore.expired_keys import expiry_warning
from topologies.backup.restore.into_running_stack import restore
from topologies.backup.restore.new_target import NewStack, bring_up, empty_spec, require_shards, spec_of
from topologies.backup.restore.options import Proof, RestoreOptions
from topologies.backup.restore.rebuild_lost_nodes import prepare_blank_nodes, rebuild
from topologies.backup.restore.request import RestoreRequest, refuse_combinations
from topologies.backup.restore.some_keys import Preview, count_keys, require_no_other_keys
from topologies.backup.stack_backups import StackBackups
from topologies.backup.stored_data import StoredData, stored_data, utc_time
from topologies.data.copy.copy_snapshots import CopyResult
from topologies.data.copy.live_writes import live_writes
from topologies.data.copy.side_by_side import ignore
from topologies.data.copy.stream import CopyProgress
from topologies.data.snapshot_merge import MergeResult, merge_snapshots
from topologies.docker.state.state_guard import current_access
from topologies.errors import CheckFailed, InvalidInput, Undetermined, UsageError
from topologies.health.diagnosing.preconditions import require_primaries
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.standby_links import await_standby_after_restore
from topologies.operations.saving import save_copied_keys
from topologies.remedies import Remedy
from topologies.servers.closed_for_restore import CHOSEN, MOMENT, with_source
from topologies.servers.replies import Slots
from topologies.stack.inventory import Access
from topologies.stack.lock import RESTORE
from topologies.stack.stack import Stack, locks_of
from topologies.util.progress import Report

ARCHIVE = "archive"
"""What blank nodes are closed for before a restore of the archive."""
NEED_RUNNING_STACK = {"--merge", "--rebuild", "--shard", "--open-early", "--compare-digest"}

Confirm = Callable[[Stack, int | None], None]
"""Gets the target and how many of its keys are about to be replaced, or None for all its data. It may raise to prevent that."""
Copying = Callable[[], AbstractContextManager[tuple[Report, CopyProgress]]]
"""Shows the progress of a copy key by key, within its context."""


@dataclass(frozen=True)
class Restored:
    """What a restore has done in `stack`, with the data of `backup`, or with the second that `plan` describes."""

    stack: str
    result: FileRestoreResult | CopyResult | NewStack | MergeResult | Preview
    backup: str | None = None
    plan: StackRestorePlan | None = None

    @property
    def source(self) -> str:
        return f"second {utc_time(self.plan.at)}" if self.plan else f"backup {self.backup}"

    def require_proof(self) -> None:
        if isinstance(self.result, FileRestoreResult) and self.result.unproven:
            raise Undetermined(
                f"stack {self.stack} is restored and open, and its files have the right checksums, but its data could not be "
                f"compared with the backup's digest: {self.result.unproven}"
            )


def run_restore(
    stack: Stack, backups: StackBackups, request: RestoreRequest, say: Report, *, confirm: Confirm, copying: Copying | None = None
) -> Restored:
    """Restore data of `stack`, whose `backups` these are."""
    refuse_combinations(request.given)
    run = _Run(stack, backups, request, say, confirm)
    if request.merge:
        return run.merge()
    if request.dry_run:
        return run.preview()
    if request.key_filter or request.at is not None:
        return run.copy_keys(copying or (lambda: nullcontext((say, ignore))))
    if run.new_spec_file:
        return run.create_from_backup(run.new_spec_file)
    return run.restore_whole_backup()


class _Run:
    """One restore. Creating it finds the target; `new_spec_file` is set if that does not exist yet."""

    def __init__(self, source: Stack, backups: StackBackups, request: RestoreRequest, say: Report, confirm: Confirm) -> None:
        self._source = source
        self._backups = backups
        self._request = request
        self._say = say
        self._confirm = confirm
        self.new_spec_file = None if request.into is None else source.project.new_spec_file(request.into)
        self._target = source if request.into is None else source.project.stack(request.into)
        if self.new_spec_file and (unfit := sorted(request.given & NEED_RUNNING_STACK)):
            raise UsageError(f"there is no stack {request.into}; to create it, leave {', '.join(unfit)} out")
        self._target.locks.require_no_rival(RESTORE)

    def restore_whole_backup(self) -> Restored:
        request, target = self._request, self._running_target()
        if request.shard is not None:
            require_shard(target.inventory, request.shard)
        proof: Proof = "none" if request.open_early else "digest" if request.compare_digest else "files"
        with closing(JobContainer()) as job:
            manifest = choose_backup(self._backups, target, request.backup, job)
            if request.shard is None:
                self._warn_of_expiry(manifest)
            if request.accept_loss:
                self._confirm(self._target, None)
            require_restorable(manifest, target.inventory)
            self._prepare_nodes(target, manifest.id, [shard.slots for shard in manifest.shards])
            if request.rebuild:
                target = current_access(self._target)
            options = RestoreOptions(replace=request.accept_loss, proof=proof, shard=request.shard, job=job)
            result = restore(self._backups, target, manifest, self._say, options=options)
        await_standby_after_restore(target, self._say)
        return Restored(target.inventory.stack, result, manifest.id)

    def create_from_backup(self, path: Path) -> Restored:
        """The spec of the new stack names the backup, so its first `up` restores it."""
        began = time.monotonic()
        manifest = run_job(self._backups, Show(self._request.backup, to_restore=True))
        if missing := gaps(manifest):
            raise CheckFailed("; ".join(missing) + ". Nothing was changed")
        stack = self._target
        bring_up(stack, spec_of(manifest, self._backups, self._request.shards, stack.name), path)
        access = stack.access()
        created = NewStack(path, len(access.inventory.shards), _keys_of(access), time.monotonic() - began)
        return Restored(stack.name, created, manifest.id)

    def copy_keys(self, copying: Copying) -> Restored:
        """Replace the target's data with a second of the archive, or with some keys."""
        request = self._request
        if not self.new_spec_file:
            target = self._running_target()
            self._guard(target)
            self._prepare_nodes(target, f"{CHOSEN}a-backup" if request.key_filter else ARCHIVE)
            if request.accept_loss:
                self._confirm(self._target, None)
        with self._stored_data() as data:
            if data.plan:
                sources = ", ".join(f"shard {node.shard} from {node.node}" for node in data.plan.nodes)
                self._say(f"{utc_time(data.plan.at)}: {sources}")
            if self.new_spec_file:
                bring_up(self._target, self._empty_spec(data), self.new_spec_file)
                self._say(f"stack {self._target} is up, and its spec is {self.new_spec_file}")
            try:
                return self._copy(data, copying)
            except (CheckFailed, InvalidInput) as error:
                if self.new_spec_file:
                    error.add(f". Stack {self._target} was created", Remedy.DELETE_DATA(self._target, when="to remove it"))
                raise

    def _copy(self, data: StoredData, copying: Copying) -> Restored:
        request, target = self._request, self._running_target()
        if data.manifest:
            require_restorable(data.manifest, target.inventory)
        with copying() as (say, watch):
            result = copy_into_closed_stack(
                target,
                data.contents,
                request.accept_loss,
                self._with_source(self._name_of_copy(data), request.owner),
                say=say,
                watch=watch,
                key_filter=request.key_filter,
                guard=lambda: self._guard(target),
            )
        await_standby_after_restore(target, self._say)
        return _restored(target.inventory.stack, result, data)

    def merge(self) -> Restored:
        request, target = self._request, self._running_target()
        with nullcontext() if request.dry_run else locks_of(target).hold(RESTORE):
            observation = observe_stack(target)
            observation.require_no_standby("a merge")
            require_primaries(observation, target.inventory)
            with live_writes(target, request.key_filter.prefixes) as writes, self._stored_data() as data:
                if data.manifest:
                    require_restorable(data.manifest, target.inventory)
                result = merge_snapshots(
                    target,
                    data.contents,
                    request.key_filter,
                    self._say,
                    writes=writes,
                    overwrite=request.accept_loss,
                    dry_run=request.dry_run,
                    confirm=lambda keys: self._confirm(self._target, keys),
                )
            if not request.dry_run:
                save_copied_keys(target, self._say)
        return _restored(target.inventory.stack, result, data)

    def preview(self) -> Restored:
        target = None if self.new_spec_file else self._running_target()
        if target:
            observe_stack(target).require_no_standby("loading data")
            self._guard(target)
        inventory = (target or self._source.access()).inventory
        with self._stored_data() as data:
            if self.new_spec_file:
                self._empty_spec(data)
            if data.manifest:
                require_restorable(data.manifest, inventory)
            if data.manifest and not self._request.key_filter:
                self._warn_of_expiry(data.manifest)
            preview = count_keys(inventory, data.contents, self._request.key_filter, self._say)
        preview = replace(preview, keys_held=_keys_of(target) if target else 0, creates_stack=target is None)
        return _restored(self._target.name, preview, data)

    def _running_target(self) -> Access:
        target = current_access(self._target)
        if self._request.shards is not None:
            require_shards(target.inventory, self._request.shards)
        return target

    def _stored_data(self) -> AbstractContextManager[StoredData]:
        request = self._request
        return stored_data(self._backups, self._say, backup=request.backup, at=request.at, owner=request.owner)

    def _guard(self, target: Access) -> None:
        if self._request.key_filter and target.inventory.stack == self._backups.stack:
            require_no_other_keys(observe_stack(target), self._request)

    def _warn_of_expiry(self, manifest: Manifest) -> None:
        if warning := expiry_warning(manifest, manifest.shards, time.time()):
            self._say(warning)

    def _prepare_nodes(self, target: Access, name: str, former: Sequence[Slots] = ()) -> None:
        """Close the nodes that have lost their data. A rebuild also creates missing ones, and outdates `target`."""
        prepare = rebuild if self._request.rebuild else prepare_blank_nodes
        prepare(target, self._with_source(name), self._say, former)

    def _name_of_copy(self, data: StoredData) -> str:
        """What the target is closed for."""
        name = data.manifest.id if data.manifest else f"{MOMENT}{self._request.at}"
        return f"{CHOSEN}{name}" if self._request.key_filter else name

    def _with_source(self, name: str, owner: str | None = None) -> str:
        return with_source(name, source=self._source.name, target=self._target.name, owner=owner)

    def _empty_spec(self, data: StoredData) -> dict[str, Any]:
        """The archive stores no spec, so a second takes the one that its stack has now."""
        stored = data.manifest.spec if data.manifest else self._source.access().inventory.declared.as_data()
        return empty_spec(stored, self._request.shards, self._target.name)


def _restored(stack: str, result: CopyResult | MergeResult | Preview, data: StoredData) -> Restored:
    return Restored(stack, result, data.manifest.id if data.manifest else None, data.plan)


def _keys_of(access: Access) -> int:
    return sum(node.keys for node in observe_stack(access).nodes if node.is_primary)
