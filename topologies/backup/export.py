"""Writes a backup as plain RDB files to a folder of this machine. A file gets its name only after all are checked."""

import hashlib
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from topologies.backup.job.protocol import Choose, Chunk, Send, WantedFile
from topologies.backup.job.run_job import JobContainer, run_job
from topologies.backup.reading_engine import reading_engine
from topologies.backup.repository.catalogue import shard_file
from topologies.backup.repository.manifest import Manifest, ShardRecord, gaps
from topologies.backup.restore.digest_check import require_equal, shards_at_once
from topologies.backup.stack_backups import StackBackups
from topologies.data.copy.side_by_side import each
from topologies.data.copy.stream import CopyProgress
from topologies.data.digest import compare_copies, of_data
from topologies.data.scratch_content import snapshot_file
from topologies.data.snapshot_digest import digest_snapshot
from topologies.errors import CheckFailed, InvalidInput, Unreachable, UsageError
from topologies.spec.engine_versions import oldest_readers, release
from topologies.stack.inventory import database_count
from topologies.util.byte_sizes import format_bytes
from topologies.util.progress import Report

UNFINISHED = "unfinished-export-"
"""How the name of the folder begins that has the files until they are checked."""


@dataclass(frozen=True)
class ExportedFile:
    """The snapshot of one shard."""

    path: Path
    shard: int
    slots: tuple[tuple[int, int], ...]
    """The first and last slot of each range; empty outside a cluster."""
    keys: int
    """At the time of the backup."""
    bytes: int
    sha256: str


@dataclass(frozen=True)
class BackupExport:
    """A backup as plain RDB files."""

    backup: str
    files: tuple[ExportedFile, ...]
    checked: str
    """`checksums`; `loaded` if a server has also loaded each file; `digest` if the data also has the backup's digest."""
    loads_into: tuple[str, ...]
    """The oldest version of each engine that is known to load the files, such as `redis 8.0`."""
    modules: tuple[str, ...]
    """Those of the backup's servers. Another server needs the ones that have stored something."""


def export_backup(backups: StackBackups, backup: str, folder: Path, report: Report, *, loads_data: bool = True) -> BackupExport:
    """Write one file for each shard. Raises UsageError if one exists, and CheckFailed for a damaged backup."""
    with ExitStack() as held:
        job = held.enter_context(closing(JobContainer()))
        manifest = run_job(backups, Choose(backup), report, container=job)
        if missing := gaps(manifest):
            raise CheckFailed("; ".join(missing))
        held.enter_context(_explaining_folder(folder))
        _prepare_folder(folder, manifest)
        unfinished = Path(held.enter_context(TemporaryDirectory(prefix=UNFINISHED, dir=folder)))
        written = {shard.shard: unfinished / shard_file(shard.shard) for shard in manifest.shards}
        _fetch(backups, manifest, written, report, job)
        job.close()
        for shard in manifest.shards:
            _require_checksum(manifest, shard, written[shard.shard])
        checked = _load_each(backups, manifest, written, report) if loads_data else "checksums"
        _publish(list(written.values()), folder)
    files = []
    for shard in manifest.shards:
        path = folder / shard_file(shard.shard)
        files.append(ExportedFile(path, shard.shard, shard.slots, shard.keys, shard.bytes, shard.sha256))
    readers = oldest_readers(release(manifest.engine, manifest.version))
    return BackupExport(manifest.id, tuple(files), checked, tuple(map(str, readers)), manifest.modules)


@contextmanager
def _explaining_folder(folder: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise InvalidInput(f"{folder} cannot hold the files: {error.strerror}; choose another folder") from None


def _prepare_folder(folder: Path, manifest: Manifest) -> None:
    for shard in manifest.shards:
        if os.path.lexists(path := folder / shard_file(shard.shard)):
            raise _exists(path)
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    free = shutil.disk_usage(folder).free
    if free < manifest.bytes:
        raise Unreachable(
            f"backup {manifest.id} needs {format_bytes(manifest.bytes)}, and {folder} has {format_bytes(free)} free; "
            "choose a folder on another disk"
        )


def _exists(path: Path) -> UsageError:
    return UsageError(f"{path} exists, and an export overwrites no file; choose another folder")


def _create_private(path: str | Path, flags: int = os.O_WRONLY) -> int:
    return os.open(path, flags | os.O_CREAT | os.O_EXCL, 0o600)


def _fetch(backups: StackBackups, manifest: Manifest, paths: Mapping[int, Path], report: Report, job: JobContainer) -> None:
    wanted = [WantedFile.of(paths[shard.shard].name, shard) for shard in manifest.shards]
    with ExitStack() as opened:
        files = {path.name: opened.enter_context(open(path, "wb", opener=_create_private)) for path in paths.values()}

        def write(chunk: Chunk) -> None:
            files[chunk.node].write(chunk.data)

        run_job(backups, Send(manifest.id, wanted), report, on_chunk=write, container=job)
        for file in files.values():
            file.flush()
            os.fsync(file.fileno())


def _require_checksum(manifest: Manifest, shard: ShardRecord, path: Path) -> None:
    with path.open("rb") as file:
        found = hashlib.file_digest(file, "sha256").hexdigest()
    if found != shard.sha256:
        raise CheckFailed(
            f"{path.name} of backup {manifest.id} has SHA-256 {found[:16]}, and the manifest says {shard.sha256[:16]}. "
            "Nothing was exported"
        )


def _load_each(backups: StackBackups, manifest: Manifest, paths: Mapping[int, Path], report: Report) -> str:
    """Load the written files into temporary servers. Returns the value for `BackupExport.checked`."""
    engine = reading_engine(backups, manifest, report)

    def has_its_digest(shard: int, go_on: CopyProgress) -> bool:
        path = paths[shard]
        report(f"{path.name}: loading it into a temporary server")
        known = of_data(manifest.digest["shards"][str(shard)]) if manifest.digest else None
        content = snapshot_file(path, f"export-{shard}", database_count(manifest.parameters))
        try:
            found = digest_snapshot(content, engine, backups.stack, known.boundaries_ms if known else None, lambda _: go_on(0, 0))
        except InvalidInput as error:
            raise CheckFailed(f"backup {manifest.id} was not exported: ", error) from None
        comparison = compare_copies(known, found) if known else None
        if comparison and comparison.certain:
            require_equal(comparison, f"backup {manifest.id} was not exported, because {path.name} differs from its digest")
        return bool(comparison and comparison.equal)

    return "digest" if all(each(list(paths), has_its_digest, width=shards_at_once(manifest))) else "loaded"


def _publish(written: list[Path], folder: Path) -> None:
    """Move all files into `folder`, or none. Each name is taken first, because a rename would replace a file."""
    with ExitStack() as undo:
        for path in written:
            final = folder / path.name
            try:
                os.close(_create_private(final))
            except FileExistsError:
                raise _exists(final) from None
            undo.callback(final.unlink)
            path.replace(final)
        undo.pop_all()
