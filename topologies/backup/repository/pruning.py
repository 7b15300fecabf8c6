"""Removes the backups that the retention does not keep, after reading those that take their place."""

from collections.abc import Collection, Sequence
from datetime import UTC, datetime

from topologies.backup.job import protocol
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import PruneDecision
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.failed_readings import ARCHIVE, CATALOGUE, INTEGRITY
from topologies.backup.repository.home import BEGUN
from topologies.backup.repository.retention import KEPT_AFTER_RESTORE, RetentionDecision, decide_retention
from topologies.backup.repository.stale_locks import remove_abandoned_locks
from topologies.backup.repository.verification import read_completely
from topologies.errors import CheckFailed


def prune(job: JobContext, request: protocol.Prune) -> list[PruneDecision]:
    """Apply the retention rules. Unless `dry_run`, remove the other backups and interrupted runs, and free their space."""
    with job.home.lock("prune"):
        with job.reading_catalogue():
            known = job.own_entries()
        decisions = _decide_by_reading(job, known, request)
        if not request.dry_run:
            _apply(job, decisions)
        return [PruneDecision(one.entry.id, one.entry.state, one.keep, list(one.reasons)) for one in decisions]


def _decide_by_reading(job: JobContext, known: Sequence[BackupEntry], request: protocol.Prune) -> list[RetentionDecision]:
    """Decide again until the backups that the decision relies on have been read. Raises if the repository does not answer."""
    damaged = {entry.id for entry in known if job.damage(entry)}
    doubted = job.failed_readings.all().keys()
    sound = {request.just_verified} - doubted
    now = datetime.now(UTC)
    restored = job.home.restored_since((now - KEPT_AFTER_RESTORE).timestamp())
    manifests = {}
    for entry in known:
        if entry.is_restorable and entry.id not in damaged:
            manifests[entry.id] = job.complete_manifest(entry)
    while True:
        decisions = decide_retention(
            known,
            job.settings.retention,
            job.zone,
            now,
            damaged,
            restored,
            manifests=manifests,
            is_scheduled=request.is_scheduled,
        )
        unread = [entry for entry in relied_on(decisions, damaged, doubted) if entry.id not in sound]
        if not unread:
            return decisions
        entry = unread[0]
        job.report(f"reading backup {entry.id} before others are removed")
        try:
            read_completely(job, entry)
        except CheckFailed as error:
            job.report(str(error))
            damaged.add(entry.id)
        else:
            job.failed_readings.lift(entry.id)
            sound.add(entry.id)


def relied_on(decisions: Sequence[RetentionDecision], damaged: Collection[str], doubted: Collection[str]) -> list[BackupEntry]:
    """The kept backups that must be readable before one is removed: the newest trusted one, and the `doubted` ones. Pure."""
    if not any(decision.entry.is_restorable and not decision.keep for decision in decisions):
        return []
    kept = [decision.entry for decision in decisions if decision.keep]
    usable = [entry for entry in kept if entry.is_restorable and entry.id not in damaged]
    trusted = [entry for entry in usable if not entry.is_suspect] or usable
    return [*trusted[-1:], *(entry for entry in usable if entry.id in doubted)]


def _apply(job: JobContext, decisions: Sequence[RetentionDecision]) -> None:
    kept = [decision.entry.id for decision in decisions if decision.keep and decision.entry.is_restorable]
    removed = [decision.entry for decision in decisions if not decision.keep]
    job.home.note_stored(job.settings.repository, kept)  # first: an interrupted removal must not look like a loss
    if entries_to_remove(removed) or job.home.status().get(BEGUN):
        _remove(job, removed)
    gone = job.failed_readings.all().keys() - {*kept, CATALOGUE, INTEGRITY, ARCHIVE}
    job.failed_readings.lift(*gone)


def _remove(job: JobContext, removed: Sequence[BackupEntry]) -> None:
    """Remove backups and free their space. If interrupted, the BEGUN flag makes the next prune free the space."""
    remove_abandoned_locks(job)
    was_begun = job.home.status().get(BEGUN, True)
    job.home.note(**{BEGUN: True})
    for snapshots in entries_to_remove(removed):
        job.repository.forget(snapshots)
    job.repository.run("prune")
    job.home.note(**{BEGUN: was_begun})


def entries_to_remove(removed: Sequence[BackupEntry]) -> list[list[str]]:
    """Group entries for removal, manifests first, so that an interruption leaves no backup that only looks complete. Pure."""
    manifests = [entry.manifest for entry in removed if entry.manifest]
    others = [snapshot for entry in removed for snapshot in entry.snapshots if snapshot != entry.manifest]
    return [snapshots for snapshots in (manifests, others) if snapshots]
