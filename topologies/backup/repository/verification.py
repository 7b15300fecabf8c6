"""Reads backups completely, and records the verdict about each."""

import hashlib
import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict
from functools import partial
from typing import Any

from topologies.backup.job import protocol
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import Verification
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.repository.catalogue import BackupEntry, shard_file, tags_of
from topologies.backup.repository.failed_readings import FailedReading
from topologies.backup.repository.manifest import Manifest, ShardRecord, gaps, missing_snapshots
from topologies.backup.repository.restic import Repository
from topologies.backup.repository.stale_locks import remove_abandoned_locks
from topologies.errors import Busy, CheckFailed, ToolkitError
from topologies.remedies import Remedy
from topologies.util.byte_sizes import format_bytes

READ_WIDTH = 4
"""Snapshots that are read from the repository at the same time."""


def verify(job: JobContext, request: protocol.Verify) -> Verification:
    """Read a backup completely, and store the result in the catalogue. Raises CheckFailed naming what is damaged or missing."""
    with job.home.lock("verify"):
        entry, _, done = _find_and_read(job, request.backup, SnapshotCopies())
        if entry.is_refuted and entry.has_failed_data:
            raise CheckFailed(
                f"backup {entry.id} is damaged: its checksums are right, but its data failed the last verification",
                Remedy.VERIFY_BACKUP(job.stack, entry.id, when="to load it again while the stack is up"),
                Remedy.ACCEPT_BACKUP(job.stack, entry.id, when="to restore it all the same"),
            )
        record(job, entry.id, "verification", "passed", asdict(done))
    return done


def verify_and_copy(job: JobContext, request: protocol.VerifyAndCopy) -> tuple[Verification, Manifest, bool]:
    """As `verify`, but only a failure is stored: the backup passes when its data has."""
    copies = SnapshotCopies(on_complete=lambda _: None)
    with job.home.lock("verify"):
        _, manifest, done = _find_and_read(job, request.backup, copies)
    copies.finish(manifest)
    return done, manifest, copies.are_complete


def _find_and_read(job: JobContext, backup: str, copies: SnapshotCopies) -> tuple[BackupEntry, Manifest, Verification]:
    began = time.time()
    with job.reading_catalogue():
        entry = job.find(backup)
        remove_abandoned_locks(job)
    manifest = read_completely(job, entry, copies)
    return entry, manifest, Verification(entry.id, manifest.bytes, time.time() - began)


def read_completely(job: JobContext, entry: BackupEntry, copies: SnapshotCopies | None = None) -> Manifest:
    """Compare every shard of a backup with its manifest. Records each failure, and raises CheckFailed for damage.

    The cache is not used, because another machine would not have it.
    """
    repository = job.repository.without_cache()
    with _recording_failure(job, entry.id):
        manifest = job.complete_manifest(entry, uncached=repository)
        there = {found.id for found in repository.snapshots(stack=job.stack, set=entry.id)}
        if missing := [*gaps(manifest), *missing_snapshots(manifest, there)]:
            raise CheckFailed("; ".join(missing))
        _verify_shards(job, repository, manifest, copies or SnapshotCopies())
    return manifest


def read_back(job: JobContext, manifest: Manifest) -> None:
    """Compare the stored snapshots of a new backup with their checksums. Fails as `read_completely` does."""
    job.report("reading the backup from the repository")
    with _recording_failure(job, manifest.id):
        _verify_shards(job, job.repository, manifest, SnapshotCopies())


@contextmanager
def _recording_failure(job: JobContext, backup: str) -> Iterator[None]:
    try:
        yield
    except CheckFailed as error:
        record(job, backup, "verification", "failed", {"reason": str(error)})
        raise CheckFailed(f"backup {backup} is damaged: ", error) from None
    except Busy:
        raise
    except ToolkitError as error:
        job.failed_readings.add(backup, FailedReading(str(error)))
        raise


@contextmanager
def restoring(job: JobContext, backup: str) -> Iterator[None]:
    """Keep a backup from being pruned for a while, and note it if a restore cannot read it.

    That is no verdict of damage, because the restore must stay possible, and its files may have changed on their way.
    """
    job.home.note_restore(backup)
    try:
        yield
    except CheckFailed as error:
        job.failed_readings.add(backup, FailedReading(str(error)))
        raise


def _verify_shards(job: JobContext, repository: Repository, manifest: Manifest, copies: SnapshotCopies) -> None:
    copies.begin(manifest.shards)
    with ThreadPoolExecutor(READ_WIDTH) as pool:
        list(pool.map(partial(_verify_shard, job, repository, manifest, copies), manifest.shards))


def _verify_shard(
    job: JobContext, repository: Repository, manifest: Manifest, copies: SnapshotCopies, shard: ShardRecord
) -> None:
    digest, size = hashlib.sha256(), 0
    for chunk in repository.read(shard.snapshot, shard_file(shard.shard)):
        digest.update(chunk)
        copies.write(shard.shard, chunk)
        size += len(chunk)
        job.on_progress()
    if (size, digest.hexdigest()) != (shard.bytes, shard.sha256):
        raise CheckFailed(
            f"shard {shard.shard} of backup {manifest.id} (snapshot {shard.snapshot[:8]}) has {size} bytes with SHA-256 "
            f"{digest.hexdigest()[:16]}, the manifest says {shard.bytes} with {shard.sha256[:16]}"
        )
    job.report(f"shard {shard.shard}: {format_bytes(size)} are unchanged")


def record(job: JobContext, backup: str, kind: str, state: str, content: dict[str, Any]) -> None:
    """Store the result of an examination in the catalogue. A failure is noted even if the repository does not take it."""
    note = {"id": backup, "state": state, "at": time.time(), **content}
    if kind == "rehearsal":
        job.home.note(last_rehearsal=note)
    if kind == "verification" and state == "failed":
        job.failed_readings.add(backup, FailedReading(content["reason"], is_damage=True))
    if kind in ("verification", "rehearsal") and state == "passed":
        job.failed_readings.lift(backup)
    tags = tags_of(job.stack, backup, kind, state=state)
    if "step" in content:
        tags["step"] = content["step"]
    try:
        job.repository.store_text(f"{kind}.json", json.dumps(note), tags)
    except ToolkitError:
        if state == "passed":
            raise


def accept(job: JobContext, request: protocol.Accept) -> str:
    """Trust a backup that is suspect, or whose data has failed a verification. Later backups are compared with it."""
    with job.home.lock("accept"):
        entry = job.find(request.backup)
        remove_abandoned_locks(job)
        record(job, entry.id, "acceptance", "passed", {})
        if entry.has_failed_data:
            job.failed_readings.lift(entry.id)
        if (last := job.home.status().get("last_success")) and last["id"] == entry.id:
            job.home.note(last_success={**last, "suspicion": None})
    return entry.id
