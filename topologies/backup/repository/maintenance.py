"""Verifies, accepts, checks and prunes backups."""

import hashlib
import json
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from datetime import UTC, datetime
from functools import partial
from typing import Any

from topologies.backup.agent.schedule import is_ahead
from topologies.backup.job import protocol
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import BackupCheck, PruneDecision, Verification
from topologies.backup.point_in_time.archive_repository import ArchiveRepository
from topologies.backup.point_in_time.archiver import STATE, archive_repository
from topologies.backup.point_in_time.restore_plan import restorable
from topologies.backup.repository.catalogue import BackupEntry, shard_file, tags_of
from topologies.backup.repository.home import BEGUN
from topologies.backup.repository.manifest import Manifest, ShardRecord, gaps, missing_snapshots
from topologies.backup.repository.restic import Repository
from topologies.backup.repository.retention import KEPT_AFTER_RESTORE, decide_retention
from topologies.backup.repository.stale_locks import remove_abandoned_locks
from topologies.backup.repository.suspect_backups import explain_suspect
from topologies.errors import CheckFailed, ToolkitError
from topologies.remedies import Remedy, guide
from topologies.util.byte_sizes import format_bytes

READ_WIDTH = 4
"""Snapshots that are read from the repository at the same time."""


def verify(job: JobContext, request: protocol.Verify) -> Verification:
    """Read a backup completely and compare every shard with the manifest; the result is stored in the catalogue.

    The cache is not used, because another machine would not have it. Raises CheckFailed naming what is damaged or missing.
    """
    began = time.time()
    repository = job.repository.without_cache()
    with job.home.lock("verify"):
        entry = job.find(request.backup)
        remove_abandoned_locks(job)
        try:
            manifest = job.manifest(entry, uncached=repository)
            assert manifest is not None  # noqa: S101 - restorable ones have one
            there = {one.id for one in repository.snapshots(stack=job.stack, set=entry.id)}
            if missing := [*gaps(manifest), *missing_snapshots(manifest, there)]:
                raise CheckFailed("; ".join(missing))
            for shard in manifest.shards:
                _verify_shard(job, repository, manifest, shard)
        except CheckFailed as error:
            raise _record_damage(job, entry.id, error) from None
        done = Verification(entry.id, manifest.bytes, time.time() - began)
        if request.loads_data:
            return done
        if entry.is_refuted and entry.has_failed_data:
            raise CheckFailed(
                f"backup {entry.id} is damaged: its checksums are right, but its data failed the last verification",
                Remedy.VERIFY_BACKUP(job.stack, entry.id, when="to load it again while the stack is up"),
                Remedy.ACCEPT_BACKUP(job.stack, entry.id, when="to restore it all the same"),
            )
        record(job, entry.id, "verification", "passed", asdict(done))
    return done


def read_back(job: JobContext, manifest: Manifest) -> None:
    """Compare the stored snapshots of a new backup with their checksums. Raises CheckFailed, and records that."""
    job.report("reading the backup from the repository")
    try:
        with ThreadPoolExecutor(READ_WIDTH) as pool:
            list(pool.map(partial(_verify_shard, job, job.repository, manifest), manifest.shards))
    except CheckFailed as error:
        raise _record_damage(job, manifest.id, error) from None


def _record_damage(job: JobContext, backup: str, error: CheckFailed) -> CheckFailed:
    """Mark a backup as damaged in the catalogue, and return the error to raise."""
    record(job, backup, "verification", "failed", {"reason": str(error)})
    return CheckFailed(f"backup {backup} is damaged: ", error)


def _verify_shard(job: JobContext, repository: Repository, manifest: Manifest, shard: ShardRecord) -> None:
    digest, size = hashlib.sha256(), 0
    for chunk in repository.read(shard.snapshot, shard_file(shard.shard)):
        digest.update(chunk)
        size += len(chunk)
    if (size, digest.hexdigest()) != (shard.bytes, shard.sha256):
        raise CheckFailed(
            f"shard {shard.shard} of backup {manifest.id} (snapshot {shard.snapshot[:8]}) has {size} bytes with SHA-256 "
            f"{digest.hexdigest()[:16]}, the manifest says {shard.bytes} with {shard.sha256[:16]}"
        )
    job.report(f"shard {shard.shard}: {format_bytes(size)} are unchanged")


def record(job: JobContext, backup: str, kind: str, state: str, content: dict[str, Any]) -> None:
    """Store the result of an examination in the catalogue. A failure is noted even if the repository is unreachable."""
    note = {"id": backup, "state": state, "at": time.time(), **content}
    job.home.note(**{f"last_{kind}": note})
    tags = tags_of(job.stack, backup, kind, state=state)
    if "step" in content:
        tags["step"] = content["step"]
    try:
        job.repository.store_text(f"{kind}.json", json.dumps(note), tags)
    except ToolkitError:
        if state == "passed":
            raise


def accept(job: JobContext, request: protocol.Accept) -> str:
    """Mark a suspect backup as trusted, so that later backups are compared with it."""
    with job.home.lock("accept"):
        entry = job.find(request.backup)
        remove_abandoned_locks(job)
        record(job, entry.id, "acceptance", "passed", {})
        if (last := job.home.status().get("last_success")) and last["id"] == entry.id:
            job.home.note(last_success={**last, "suspicion": None})
    return entry.id


def prune(job: JobContext, request: protocol.Prune) -> list[PruneDecision]:
    """Apply the retention rules. Unless `dry_run`, remove the other backups and interrupted runs, and free their space."""
    with job.home.lock("prune"):
        known = job.own_entries()
        damaged = {one.id for one in known if job.damage(one)}
        now = datetime.now(UTC)
        restored = job.home.restored_since((now - KEPT_AFTER_RESTORE).timestamp())
        decisions = decide_retention(known, job.settings.retention, job.zone, now, damaged, restored)
        removed = [one.entry for one in decisions if not one.keep]
        if not request.dry_run and (removed or job.home.status().get(BEGUN)):
            _remove(job, removed)
        return [PruneDecision(one.entry.id, one.entry.state, one.keep, list(one.reasons)) for one in decisions]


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


def check(job: JobContext, request: protocol.Check) -> list[BackupCheck]:
    """Run all checks that are possible."""
    return list(_checks(job, request.read_data))


def _checks(job: JobContext, read_data: bool) -> Iterator[BackupCheck]:
    def attempt(name: str, what: Callable[[], Any], good: str, hint: str) -> tuple[BackupCheck, Any]:
        try:
            return BackupCheck(name, True, good), what()
        except ToolkitError as error:
            return BackupCheck(name, False, error.message.located(job.stack, ()).text, hint), None

    opened, entries = attempt("repository", job.own_entries, "it opens with this stack's password", f"see {guide('backup')}")
    yield opened
    arguments = ("check", "--read-data") if read_data else ("check",)
    if job.settings.point_in_time:
        yield _archive(job, arguments)  # a repository of its own, which is there before the first backup
    if entries is None:
        return
    what = "every object was read and is sound" if read_data else "its structure is sound (--read-data reads every object)"
    with job.home.lock("check"):
        structure, _ = attempt(
            "integrity", lambda: _integrity(job, arguments), what, "restore from another copy of the repository"
        )
    yield structure
    complete = [entry for entry in entries if entry.is_restorable]
    damaged = {entry.id: why for entry in complete if (why := job.damage(entry))}
    against = "; ".join(f"{name} is damaged: {why}" for name, why in damaged.items())
    yield BackupCheck(
        "whole",
        not damaged,
        against or "no backup is known to be damaged",
        f"{Remedy.CREATE_BACKUP(job.stack).command()}, then verify",
    )
    yield _newest(job, [entry for entry in complete if entry.id not in damaged])
    proven = [entry for entry in complete if entry.is_proven and entry.id not in damaged]
    text = f"{proven[-1].id} was verified" if proven else "no sound backup was ever verified"
    yield BackupCheck("verified", bool(proven), text, Remedy.VERIFY_BACKUP(job.stack, "latest").command())
    exported = job.home.status().get("exported")
    text = "the key was exported" if exported else "nobody can read these backups without the volume of this machine"
    yield BackupCheck("key", bool(exported), text, Remedy.EXPORT_KEY(job.stack).command())


def _integrity(job: JobContext, arguments: tuple[str, ...]) -> None:
    remove_abandoned_locks(job)
    job.repository.run(*arguments)


def _archive(job: JobContext, arguments: tuple[str, ...]) -> BackupCheck:
    """Whether the archive's repository is sound, and what can be restored from it."""
    hint = f"does the backup agent run? {Remedy.STATUS(job.stack).command()}"
    try:
        repository = archive_repository(job)
        if not repository.exists():
            return BackupCheck("archive", False, "it has no repository yet", hint)
        _check_repository(repository, arguments)
        found = restorable(ArchiveRepository(repository, job.stack, job.owner).load().archives.values())
    except ToolkitError as error:
        return BackupCheck("archive", False, str(error), "seconds from before may be lost; the next rewrite begins a new base")
    if not found and job.home.read(STATE).get("is_standby"):
        return BackupCheck("archive", True, "its repository is sound, and stays empty until this standby is promoted")
    if not found:
        return BackupCheck("archive", False, "no second can be restored from it", hint)
    since, until = (datetime.fromtimestamp(second, UTC).isoformat() for second in found[-1])
    return BackupCheck("archive", True, f"its repository is sound and holds every second from {since} to {until}")


def _check_repository(repository: Repository, arguments: tuple[str, ...]) -> None:
    """Check a repository without locking it. Retries once, because files that the agent removes meanwhile look like damage."""
    try:
        repository.run(*arguments, "--no-lock")
    except CheckFailed:
        repository.run(*arguments, "--no-lock")


def _newest(job: JobContext, complete: list[BackupEntry]) -> BackupCheck:
    if not complete:
        return BackupCheck("newest", False, "there is no complete backup", Remedy.CREATE_BACKUP(job.stack).command())
    if suspicion := job.suspicion(complete[-1]):
        return BackupCheck("newest", False, explain_suspect(job.stack, complete[-1].id, suspicion).text)
    now = datetime.now(UTC)
    if is_ahead(complete[-1].at, now):
        return BackupCheck(
            "newest",
            False,
            f"the clock went back: {complete[-1].id} is dated later than now",
            Remedy.CREATE_BACKUP(job.stack).command(),
        )
    age = (now - complete[-1].at).total_seconds()
    limit = job.settings.objectives.rpo_seconds
    text = f"{complete[-1].id} is {age:.0f} s old" + (f", backup.objectives.rpo_seconds is {limit:g}" if limit else "")
    return BackupCheck(
        "newest",
        limit is None or age <= limit,
        text,
        f"{Remedy.CREATE_BACKUP(job.stack).command()}; is the schedule often enough?",
    )
