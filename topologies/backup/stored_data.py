"""A backup, or a second of the archive, as content for scratch servers: what `--backup` and `--at` choose."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime

from topologies.backup.job.protocol import Show
from topologies.backup.job.run_job import run_job
from topologies.backup.point_in_time.extract_moment import extracted_moment
from topologies.backup.point_in_time.restore_plan import StackRestorePlan
from topologies.backup.repository.catalogue import LATEST
from topologies.backup.repository.manifest import Manifest, gaps
from topologies.backup.restore.extract import extracted
from topologies.backup.stack_backups import StackBackups
from topologies.data.scratch_content import FilesOnVolume
from topologies.errors import CheckFailed, UsageError
from topologies.util.progress import Report


@dataclass(frozen=True)
class StoredData:
    """The files of all shards, on one temporary volume. `name` is for messages. A backup has a `manifest`, a second a `plan`."""

    name: str
    contents: list[FilesOnVolume]
    manifest: Manifest | None = None
    plan: StackRestorePlan | None = None


@contextmanager
def stored_data(
    backups: StackBackups, report: Report, *, backup: str = LATEST, at: int | None = None, owner: str | None = None
) -> Iterator[StoredData]:
    """Read a backup out of the repository, or with `at` that Unix second out of the archive of `owner`."""
    if at is not None:
        with extracted_moment(backups, at, report, owner) as (plan, contents):
            yield StoredData(f"second {utc_time(at)}", contents, plan=plan)
        return
    manifest = run_job(backups, Show(backup, to_restore=True))
    if missing := gaps(manifest):
        raise CheckFailed("; ".join(missing))
    with extracted(backups, manifest, manifest.shards, report, restoring=True) as contents:
        yield StoredData(f"backup {manifest.id}", contents, manifest)


def second_of(moment: str | int | datetime) -> int:
    """Turn Unix seconds, ISO 8601 or a datetime (both UTC without a zone) into Unix seconds. Raises UsageError."""
    text = str(moment)
    if text.isdecimal():
        return int(text)
    try:
        found = datetime.fromisoformat(text)
    except ValueError:
        raise UsageError(f"--at is {text!r}; use Unix seconds or 2026-01-31T12:00:00+01:00 (UTC without a zone)") from None
    return int((found if found.tzinfo else found.replace(tzinfo=UTC)).timestamp())


def utc_time(second: int) -> str:
    return f"{datetime.fromtimestamp(second, UTC):%Y-%m-%dT%H:%M:%SZ}"
