"""What a job does around a new backup: the repository, its lock, the notes, and the leftovers of interrupted runs."""

import time
from collections.abc import Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial

from topologies.backup.job.create import create_with_retry
from topologies.backup.job.job_context import JobContext, ensure_password, require_new
from topologies.backup.job.resource_limits import NICE, leave_processors_to_servers, yield_to_servers
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.failed_readings import ARCHIVE
from topologies.backup.repository.home import BEGUN
from topologies.backup.repository.manifest import Manifest
from topologies.backup.repository.stale_locks import remove_abandoned_locks
from topologies.backup.repository.suspect_backups import explain_suspect, shrinkage, trusted
from topologies.errors import Busy, ToolkitError
from topologies.stack.inventory import Access
from topologies.util.plural import plural


def create_with_lock(job: JobContext, copies: SnapshotCopies) -> Manifest:
    access = job.access()
    yield_to_servers(NICE)
    with job.home.lock("create"):
        try:
            return _create(job, access, copies)
        except Busy:
            raise
        except ToolkitError as error:
            job.home.note(last_failure={"at": time.time(), "reason": str(error)})
            raise


def _create(job: JobContext, access: Access, copies: SnapshotCopies) -> Manifest:
    """Make a backup, and remove what interrupted runs left in the repository."""
    home = job.home
    before = home.next_id()
    if not ensure_password(job):
        require_new(home.status().get("repository"), job.settings, job.stack)
        job.repository.init()
        home.note_stored(job.settings.repository, ())
        job.failed_readings.lift(*job.failed_readings.all().keys() - {ARCHIVE})
    else:
        remove_abandoned_locks(job)
    with ThreadPoolExecutor(1) as beside:
        # restic is slow to start, so the catalogue is read while the snapshots are taken.
        known = beside.submit(job.entries)
        judge = partial(_suspicion, job, beside.submit(lambda: _baseline(job, known.result())))
        leave_processors_to_servers()  # not the thread beside: its restic would hold up the snapshots
        home.note(**{BEGUN: True})
        made = create_with_retry(access, job.settings, job.repository, home.next_id, job.report, job.watch, judge, copies=copies)
        success = {"at": made.ended, "id": made.id, "suspicion": made.suspicion}
        home.note_stored(job.settings.repository, [*home.stored_backups(job.settings.repository), made.id])
        home.note(last_success=success, last_failure=None, repository=job.settings.repository)
        if made.suspicion:
            job.report(f"warning: {explain_suspect(job.stack, made.id, made.suspicion)!s}")
        try:
            _remove_interrupted(job, interrupted_snapshots(job.own_entries(known.result()), before))
            home.note(**{BEGUN: False})
        except ToolkitError as error:  # the backup is made, and the next run sweeps
            job.report(f"the snapshots of interrupted runs were not removed: {error!s}")
    return made


def _baseline(job: JobContext, known: Sequence[BackupEntry]) -> Manifest | None:
    """The backup that a new one is compared with."""
    return next(filter(None, map(job.intact_manifest, trusted(known, job.owner))), None)


def _suspicion(job: JobContext, baseline: Future[Manifest | None], made: Manifest) -> str:
    try:
        earlier = baseline.result()
    except ToolkitError as error:  # trouble with old backups must not prevent a new one
        return f"it could not be compared with earlier backups ({error!s})"
    return shrinkage(made, earlier, job.settings.max_shrink_percent) if earlier else ""


def interrupted_snapshots(known: Iterable[BackupEntry], before: str) -> list[str]:
    """The snapshots of interrupted runs that began before the backup `before`. Pure."""
    return [one for entry in known if entry.state == "unfinished" and entry.id < before for one in entry.snapshots]


def _remove_interrupted(job: JobContext, snapshots: Sequence[str]) -> None:
    """Remove the snapshots of interrupted runs. With the lock held no other run is going on."""
    if snapshots:
        remove_abandoned_locks(job)
        job.repository.forget(snapshots)
        job.report(f"removed {plural(len(snapshots), 'snapshot')} of interrupted runs")
