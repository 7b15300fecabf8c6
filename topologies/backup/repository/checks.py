"""The checks of `backup check`. What they find to be damaged is noted for `status`."""

import contextlib
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from topologies.backup.agent.schedule import is_ahead
from topologies.backup.job import protocol
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import BackupCheck
from topologies.backup.point_in_time.archive_repository import ArchiveRepository
from topologies.backup.point_in_time.archiver import archive_repository
from topologies.backup.point_in_time.missing_pieces import describe_missing
from topologies.backup.point_in_time.restore_plan import format_second, restorable
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.failed_readings import ARCHIVE, INTEGRITY, FailedReading
from topologies.backup.repository.home import ARCHIVE_STATE
from topologies.backup.repository.restic import Repository
from topologies.backup.repository.stale_locks import remove_abandoned_locks
from topologies.backup.repository.suspect_backups import explain_suspect
from topologies.backup.repository.verification import read_completely
from topologies.errors import Busy, CheckFailed, ToolkitError
from topologies.remedies import Remedy, guide

REPAIR = f'see "When a repository is damaged" in {guide("backup")}'


def check(job: JobContext, request: protocol.Check) -> list[BackupCheck]:
    """Run all checks that are possible."""
    # The archive has a repository of its own, which is there before the first backup.
    archive = [_archive(job, request.read_data)] if job.settings.point_in_time else []
    with job.home.lock("check"):
        try:
            with job.reading_catalogue():
                entries = job.own_entries()
        except ToolkitError as error:
            return [BackupCheck("repository", False, _text_of(job, error), f"see {guide('backup')}"), *archive]
        opened = BackupCheck("repository", True, "it opens with this stack's password")
        return [opened, *archive, *_backup_checks(job, entries, request.read_data)]


def _backup_checks(job: JobContext, entries: Sequence[BackupEntry], read_data: bool) -> Iterator[BackupCheck]:
    complete = [entry for entry in entries if entry.is_restorable]
    yield _integrity(job, complete, read_data)
    damaged = _note_damaged(job, complete)
    against = "; ".join(f"{name} is damaged: {why}" for name, why in damaged.items())
    yield BackupCheck(
        "whole",
        not damaged,
        against or "no backup is known to be damaged",
        f"{Remedy.CREATE_BACKUP(job.stack).command()}, then verify and prune",
    )
    yield _newest(job, [entry for entry in complete if entry.id not in damaged])
    proven = [entry for entry in complete if entry.is_proven and entry.id not in damaged]
    text = f"{proven[-1].id} was verified" if proven else "no sound backup was ever verified"
    yield BackupCheck("verified", bool(proven), text, Remedy.VERIFY_BACKUP(job.stack, "latest").command())
    exported = job.home.status().get("exported")
    text = "the key was exported" if exported else "nobody can read these backups without the volume of this machine"
    yield BackupCheck("key", bool(exported), text, Remedy.EXPORT_KEY(job.stack).command())


def _text_of(job: JobContext, error: ToolkitError) -> str:
    return error.message.located(job.stack, ()).text


def _check_command(read_data: bool) -> tuple[str, ...]:
    return ("check", "--read-data") if read_data else ("check",)


def _note_failure(job: JobContext, subject: str, error: ToolkitError, read_data: bool) -> None:
    is_damage = isinstance(error, CheckFailed)
    job.failed_readings.add(subject, FailedReading(str(error), is_damage, read_data and is_damage))


def _passed(job: JobContext, subject: str, text: str, read_data: bool) -> BackupCheck:
    """Lift an earlier failure, unless that check has read more than this one."""
    failure = job.failed_readings.all().get(subject)
    if failure and failure.read_data and not read_data:
        again = Remedy.CHECK_BACKUPS(job.stack, "--read-data").command()
        return BackupCheck(subject, False, f"the last check of all data failed: {failure.reason}", again)
    job.failed_readings.lift(subject)
    return BackupCheck(subject, True, text)


def _integrity(job: JobContext, complete: Sequence[BackupEntry], read_data: bool) -> BackupCheck:
    """Have restic check the repository. It does not say whose data is damaged, so `read_data` then reads each backup."""
    try:
        remove_abandoned_locks(job)
        job.repository.run(*_check_command(read_data))
    except Busy as error:
        return BackupCheck(INTEGRITY, False, _text_of(job, error))
    except ToolkitError as error:
        _note_failure(job, INTEGRITY, error, read_data)
        if read_data and isinstance(error, CheckFailed):
            for entry in complete:
                with contextlib.suppress(CheckFailed):  # it is recorded, and the next check reports it
                    read_completely(job, entry)
        return BackupCheck(INTEGRITY, False, _text_of(job, error), REPAIR)
    text = "every object was read and is sound" if read_data else "its structure is sound (--read-data reads every object)"
    return _passed(job, INTEGRITY, text, read_data)


def _note_damaged(job: JobContext, complete: Sequence[BackupEntry]) -> dict[str, str]:
    """Why each damaged backup is damaged."""
    damaged = {}
    noted = job.failed_readings.all()
    for entry in complete:
        if why := job.damage(entry):
            damaged[entry.id] = why
            if entry.id not in noted:
                job.failed_readings.add(entry.id, FailedReading(why, is_damage=True))
    return damaged


def _archive(job: JobContext, read_data: bool) -> BackupCheck:
    """Whether the archive's repository is sound and has all that it was given, and what can be restored from it."""
    hint = f"does the backup agent run? {Remedy.STATUS(job.stack).command()}"
    noted = job.home.read(ARCHIVE_STATE)  # before the repository, because the agent goes on
    is_noted = (noted.get("repository"), noted.get("owner")) == (job.settings.repository, job.owner)
    stored_until = noted["restorable"][1] if is_noted and noted.get("restorable") else None
    try:
        repository = archive_repository(job).without_cache()
        if stored_until is None and not repository.exists():
            return BackupCheck(ARCHIVE, False, "it has no repository yet", hint)
        _check_repository(repository, _check_command(read_data))
        found = _restorable_periods(ArchiveRepository(repository, job.stack, job.owner), stored_until)
    except ToolkitError as error:
        _note_failure(job, ARCHIVE, error, read_data)
        return BackupCheck(ARCHIVE, False, str(error), REPAIR)
    if not found and noted.get("is_standby"):
        return _passed(job, ARCHIVE, "its repository is sound, and stays empty until this standby is promoted", read_data)
    if not found:
        return BackupCheck(ARCHIVE, False, "no second can be restored from it", hint)
    since, until = (datetime.fromtimestamp(second, UTC).isoformat() for second in found[-1])
    return _passed(job, ARCHIVE, f"its repository is sound and holds every second from {since} to {until}", read_data)


def _restorable_periods(archive: ArchiveRepository, stored_until: int | None) -> tuple[tuple[int, int], ...]:
    """Raises CheckFailed if files are missing, or the newest segments, which no index names."""
    index, missing = archive.load_with_missing()
    if missing:
        raise CheckFailed(describe_missing(missing))
    found = restorable(index.archives.values())
    if stored_until is not None and (not found or found[-1][1] < stored_until):
        raise CheckFailed(f"the repository has lost its newest segments, which reached until {format_second(stored_until)}")
    return found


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
