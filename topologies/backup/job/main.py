"""The main program of a backup job: reads one request from standard input, and writes events as JSON lines.

One job at a time changes the repository. The kernel releases its lock when the job ends, however it ends.
"""

import contextlib
import hashlib
import json
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from typing import Any

from topologies.backup.job.create import create_with_retry
from topologies.backup.job.job_context import (
    BEGUN,
    EXCHANGED,
    FILES,
    HALFWAY,
    WORKING,
    BackupHome,
    JobContext,
    ensure_password,
    require_new,
)
from topologies.backup.job.resource_limits import is_left_to_servers, leave_processors_to_servers
from topologies.backup.point_in_time.archive_repository import ArchiveRepository, owners
from topologies.backup.point_in_time.archiver import archive_repository
from topologies.backup.repository import maintenance
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.exported_key import export_key, import_key
from topologies.backup.repository.manifest import Manifest
from topologies.backup.repository.stale_locks import job_is_alive, remove_abandoned_locks
from topologies.backup.restore.exchange_files import WantedFile, discard, fetch, swap
from topologies.byte_sizes import format_bytes
from topologies.data.field_renewals import keep_renewals_in
from topologies.data.scratch_content import SNAPSHOT, USER_ID
from topologies.errors import Busy, CheckFailed, ExitCode, ToolkitError, Unreachable
from topologies.stack.inventory import Access

EXTRACT_WIDTH = 4
END_SECONDS = 5.0
"""Limit after an interruption. The container ends with this process, and restic with the container."""
WORKING_SECONDS = 10.0
_CONFIRMED = threading.Event()
"""Set when the caller confirms the second half of the job."""


def do_create(job: JobContext) -> dict[str, Any]:
    access = job.access()
    leave_processors_to_servers()
    with job.home.lock("create"):
        try:
            made = _create(job, access)
        except Busy:
            raise
        except ToolkitError as error:
            job.home.note(last_failure={"at": time.time(), "reason": str(error)})
            raise
    return made.model_dump(mode="json")


def _create(job: JobContext, access: Access) -> Manifest:
    """Make a backup, and remove what interrupted runs left in the repository."""
    home = job.home
    before = home.next_id()
    if not ensure_password(job):
        require_new(home.status().get("repository"), job.settings, job.stack)
        job.repository.init()
    else:
        remove_abandoned_locks(job)
    with ThreadPoolExecutor(1) as beside:
        # Listing takes restic long, so it happens while the snapshots are taken, and only when the last run did not end well. A
        # new home may belong to an old repository.
        known = beside.submit(job.own_entries if home.status().get(BEGUN, True) else list)
        home.note(**{BEGUN: True})
        users = dict(job.request.get("users", {}))
        made = create_with_retry(access, job.settings, users, job.repository, home.next_id, job.report)
        home.note(last_success={"at": made.ended, "id": made.id}, last_failure=None, repository=job.settings.repository)
        try:
            _remove_interrupted(job, interrupted_snapshots(known.result(), before))
            home.note(**{BEGUN: False})
        except ToolkitError as error:  # the backup is made, and the next run sweeps
            job.report({"event": "not swept", "reason": str(error)})
    return made


def interrupted_snapshots(known: Iterable[BackupEntry], before: str) -> list[str]:
    """The snapshots of interrupted runs that began before the backup `before`. Pure."""
    return [one for entry in known if entry.state == "unfinished" and entry.id < before for one in entry.snapshots]


def _remove_interrupted(job: JobContext, snapshots: Sequence[str]) -> None:
    """Remove the snapshots of interrupted runs. With the lock held no other run is going on."""
    if snapshots:
        remove_abandoned_locks(job)
        job.repository.forget(snapshots)
        job.report({"event": "swept", "snapshots": len(snapshots)})


def do_list(job: JobContext) -> list[dict[str, Any]]:
    return [_row(job, entry) for entry in job.entries()]


def _row(job: JobContext, entry: BackupEntry) -> dict[str, Any]:
    manifest, reason = None, "the run was interrupted, or is still going on"
    try:
        if manifest := job.manifest(entry):
            reason = manifest.reason or ""
    except CheckFailed as error:  # the others are listed all the same
        reason = str(error)
    damage = job.damage(entry)
    return {
        "id": entry.id,
        "state": "damaged" if damage else entry.state,
        "at": entry.at.isoformat(),
        "verified": entry.verified.isoformat() if entry.verified else None,
        "rehearsed": entry.rehearsed.isoformat() if entry.rehearsed else None,
        "digest": manifest.digest["digest"] if manifest and manifest.digest else None,
        "shards": manifest.shard_count if manifest else None,
        "keys": manifest.keys if manifest else None,
        "bytes": manifest.bytes if manifest else None,
        "skew_seconds": manifest.skew_seconds if manifest else None,
        "consistent": manifest.consistent if manifest else None,
        "engine": f"{manifest.engine} {manifest.version}" if manifest else None,
        "topology": manifest.topology if manifest else None,
        "reason": damage or reason or None,
    }


def do_show(job: JobContext) -> dict[str, Any]:
    return job.found(str(job.request["backup"]), bool(job.request.get("to_restore"))).model_dump(mode="json")


def do_exchange(job: JobContext) -> None:
    """Write files onto the volumes of nodes, beside the present ones; replace these after the caller has stopped the nodes."""
    job.require_repository()
    job.home.note_restore(str(job.request["mark"]))
    wanted = [WantedFile.parse(request) for request in job.request["wanted"]]
    fetch(job.repository, wanted, bool(job.request["aof"]), job.report)
    try:
        job.report({"event": HALFWAY})
        _CONFIRMED.wait()
    except BaseException:
        discard([one.node for one in wanted])
        raise
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # else some nodes would have their old data, some the new, and one perhaps none
    swap([one.node for one in wanted], job.request["emptied"], str(job.request["mark"]))
    job.report({"event": EXCHANGED})


def do_extract(job: JobContext) -> None:
    """Write snapshots onto the volume for scratch servers, each into a folder of its own."""
    job.require_repository()
    size = sum(one["bytes"] for one in job.request["files"])
    if is_left_to_servers(FILES, more_bytes=size):
        raise Unreachable(
            f"the Docker host has too little disk for {format_bytes(size)} of files that scratch servers load, because the nodes "
            "need the rest; free some room there"
        )
    if backup := job.request.get("restoring"):
        job.home.note_restore(backup)
    with ThreadPoolExecutor(EXTRACT_WIDTH) as pool:
        writing = [pool.submit(_extract, job, one) for one in job.request["files"]]
        for one in writing:
            one.result()
    give_to_scratch_servers()


def _extract(job: JobContext, wanted: Mapping[str, Any]) -> None:
    """Write one snapshot; raises CheckFailed when it is not what was stored."""
    folder = FILES / wanted["folder"]
    folder.mkdir()
    digest, size = hashlib.sha256(), 0
    try:
        with (folder / SNAPSHOT).open("wb") as file:
            for chunk in job.repository.read(wanted["snapshot"], wanted["file"]):
                file.write(chunk)
                digest.update(chunk)
                size += len(chunk)
    except OSError as error:
        raise Unreachable(f"{wanted['file']} cannot be written for a scratch server: {error.strerror}") from None
    if (size, digest.hexdigest()) != (wanted["bytes"], wanted["sha256"]):
        raise CheckFailed(
            f"{wanted['file']} of snapshot {wanted['snapshot'][:8]} is not what was stored: {size} bytes with SHA-256 "
            f"{digest.hexdigest()[:16]}, the manifest says {wanted['bytes']} with {wanted['sha256'][:16]}"
        )


def give_to_scratch_servers() -> None:
    """Make their user the owner of all files on the volume."""
    for path in (FILES, *FILES.rglob("*")):
        os.chown(path, USER_ID, USER_ID)
        path.chmod(0o700 if path.is_dir() else 0o600)


def do_secret(job: JobContext) -> dict[str, Any]:
    home = job.home
    with home.lock("secret"):
        password, others = home.password(), home.all_secrets()
        home.store_secret(str(job.request["name"]), str(job.request["value"]))
        if (password, others) != (home.password(), home.all_secrets()):
            home.note(exported=None)  # a key that was exported before does not open the repository any more
        return {"stored": job.request["name"], "former_password_kept": password not in (None, home.password())}


def do_verify(job: JobContext) -> dict[str, Any]:
    return maintenance.verify(job, str(job.request["backup"]))


def do_check(job: JobContext) -> list[dict[str, Any]]:
    return maintenance.check(job, bool(job.request["read_data"]))


def do_prune(job: JobContext) -> list[dict[str, Any]]:
    return maintenance.prune(job, bool(job.request["dry_run"]))


def do_record(job: JobContext) -> dict[str, Any]:
    """Store the result of a verification or rehearsal in the catalogue."""
    entry = job.find(str(job.request["backup"]))
    with contextlib.suppress(Busy), job.home.lock("record"):  # the job at work has done so
        remove_abandoned_locks(job)
    maintenance.record(job, entry, str(job.request["kind"]), str(job.request["state"]), dict(job.request["content"]))
    return {"id": entry.id}


def do_status(job: JobContext) -> dict[str, Any]:
    """What jobs noted last: times and ids, no secrets."""
    return job.home.status()


def do_export(job: JobContext) -> dict[str, Any]:
    return {"key": export_key(job, str(job.request["passphrase"]))}


def do_import(job: JobContext) -> dict[str, Any]:
    return import_key(job, str(job.request["key"]), str(job.request["passphrase"]), bool(job.request["replace"]))


def do_archive(job: JobContext) -> dict[str, list[dict[str, Any]]]:
    """Everything that the archives have of the nodes of stacks with this name, by owner id."""
    job.require_password()
    repository = archive_repository(job)

    def archives(owner: str) -> list[dict[str, Any]]:
        return [asdict(one) for one in ArchiveRepository(repository, job.stack, owner).load().archives.values()]

    return {owner: archives(owner) for owner in owners(repository, job.stack)}


def do_extract_moment(job: JobContext) -> None:
    """Write the append-only files of a second onto the volume for scratch servers."""
    job.require_password()
    archive = ArchiveRepository(archive_repository(job), job.stack, str(job.request["owner"]))
    wanted = {str(name): int(size) for name, size in job.request["wanted"].items()}
    archive.fetch_moment(wanted, job.request["bases"], FILES, lambda text: job.report({"event": "phase", "text": text}))
    for name, text in job.request["manifests"].items():
        (FILES / name).write_text(text)
    try:
        keep_renewals_in([FILES / name for name in wanted])
    except OSError as error:
        raise Unreachable(f"the append-only files cannot be written for a scratch server: {error.strerror}") from None
    give_to_scratch_servers()


COMMANDS: dict[str, Callable[[JobContext], Any]] = {
    "create": do_create, "list": do_list, "show": do_show, "secret": do_secret, "exchange": do_exchange,
    "extract": do_extract, "verify": do_verify,
    "check": do_check, "prune": do_prune, "record": do_record, "status": do_status, "export": do_export, "import": do_import,
    "archive": do_archive, "extract-moment": do_extract_moment,
}  # fmt: skip

LOCKING = {"create", "verify", "check", "prune", "record"}
"""Requests that lock the repository."""


def main() -> None:
    """Carry out one request. Ends early when standard input ends, because the caller is gone."""
    request = json.loads(sys.stdin.buffer.readline())
    lock = threading.Lock()

    def report(event: dict[str, object]) -> None:
        with lock:
            sys.stdout.write(json.dumps(event) + "\n")
            sys.stdout.flush()

    signal.signal(signal.SIGTERM, _interrupt)
    threading.Thread(target=_follow_stdin, daemon=True).start()
    threading.Thread(target=_show_work, args=(report,), daemon=True).start()
    try:
        job = JobContext(request, BackupHome(), report)
        with job_is_alive(job.home) if request["do"] in LOCKING else contextlib.nullcontext():
            report({"event": "result", "value": COMMANDS[request["do"]](job)})
    except ToolkitError as error:
        report({"event": "error", "message": str(error), "code": int(error.exit_code)})
    except KeyboardInterrupt:
        report({"event": "error", "message": "interrupted", "code": int(ExitCode.INTERRUPTED)})


def _interrupt(_number: int, _frame: object) -> None:
    """End in order, or after a few seconds: restic may wait 15 minutes for a repository, and the job holds the lock."""
    end = threading.Timer(END_SECONDS, os._exit, (int(ExitCode.INTERRUPTED),))
    end.daemon = True
    end.start()
    raise KeyboardInterrupt


def _show_work(report: Callable[[dict[str, object]], None]) -> None:
    while True:
        report({"event": WORKING})
        time.sleep(WORKING_SECONDS)


def _follow_stdin() -> None:
    while os.read(sys.stdin.fileno(), 1 << 16):
        _CONFIRMED.set()
    os.kill(os.getpid(), signal.SIGTERM)
