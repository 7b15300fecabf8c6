"""The main program of a backup job: reads its request from standard input, and answers as `protocol.py` says.

One job at a time changes the repository. The kernel releases its lock when the job ends, however it ends.

Handlers that need redis-py import their modules when they run. That takes as long as a short job, and the Python of the
container has no `lazy import`.
"""
# ruff: noqa: PLC0415

import contextlib
import gc
import hashlib
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from queue import SimpleQueue
from typing import Any

from topologies.backup.docker_objects import FILES
from topologies.backup.job import protocol
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import (
    BackupSummary,
    Copied,
    Done,
    Failed,
    Heartbeat,
    JobSetup,
    Line,
    Message,
    Request,
    WantedFile,
)
from topologies.backup.job.resource_limits import fitting, is_left_to_servers, leave_processors_to_servers
from topologies.backup.job.snapshot_copies import SnapshotCopies, give_to_scratch_servers
from topologies.backup.point_in_time.restore_plan import NodeArchive
from topologies.backup.repository import pruning, rehearsals, verification
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.exported_key import export_key, import_key
from topologies.backup.repository.home import BackupHome
from topologies.backup.repository.manifest import Manifest
from topologies.backup.repository.stale_locks import job_is_alive, remove_abandoned_locks
from topologies.backup.restore.read_files import read_files
from topologies.data.scratch_content import SNAPSHOT
from topologies.errors import Busy, CheckFailed, ExitCode, ToolkitError, Unreachable
from topologies.util.byte_sizes import format_bytes

END_SECONDS = 5.0
"""Grace period after an interrupt. When this process exits, the container stops, and restic with it."""
HEARTBEAT_SECONDS = 10.0
PROGRESS_SECONDS = 2.0
_CONFIRMED = threading.Event()
"""Set when the caller confirms the second half of the job."""
_NEXT_REQUESTS = SimpleQueue[bytes]()
_NO_REQUEST = b""
_OUTPUT = threading.Lock()


def do_create(job: JobContext, _request: protocol.Create) -> Manifest:
    return _create_with_lock(job, SnapshotCopies())


def do_create_and_copy(job: JobContext, _request: protocol.CreateAndCopy) -> Manifest:
    copies = SnapshotCopies(on_complete=lambda manifest: _send(Copied(manifest)))
    made = _create_with_lock(job, copies)
    if copies.are_complete:
        verification.read_back(job, made)
    return made


def _create_with_lock(job: JobContext, copies: SnapshotCopies) -> Manifest:
    from topologies.backup.job.creation import create_with_lock

    return create_with_lock(job, copies)


def do_list(job: JobContext, _request: protocol.ListBackups) -> list[BackupSummary]:
    """Each manifest that this machine has not read before takes two starts of restic."""
    entries = job.entries()
    rows: list[BackupSummary] = []
    reported_at = time.monotonic()
    with ThreadPoolExecutor(verification.READ_WIDTH) as pool:
        for row in pool.map(partial(_summary, job), entries):
            rows.append(row)
            if time.monotonic() - reported_at > PROGRESS_SECONDS:
                reported_at = time.monotonic()
                job.report(f"read {len(rows)} of {len(entries)} backups")
    return rows


def _summary(job: JobContext, entry: BackupEntry) -> BackupSummary:
    manifest, reason = None, "the run was interrupted, or is still going on"
    try:
        if manifest := job.manifest(entry):
            reason = manifest.reason or ""
    except CheckFailed as error:  # still list the other backups
        reason = str(error)
    damage = job.damage(entry)
    verified, rehearsed = (moment.isoformat() if moment else None for moment in (entry.verified, entry.rehearsed))
    state = "damaged" if damage else entry.state
    summary = BackupSummary(entry.id, state, entry.at.isoformat(), verified, rehearsed, reason=damage or reason or None)
    if manifest is None:
        return summary
    return replace(
        summary,
        digest=manifest.digest["digest"] if manifest.digest else None,
        shards=manifest.shard_count,
        keys=manifest.keys,
        bytes=manifest.bytes,
        skew_seconds=manifest.skew_seconds,
        consistent=manifest.consistent,
        engine=f"{manifest.engine} {manifest.version}",
        topology=manifest.topology,
        suspicion=job.suspicion(entry) or None,
    )


def do_show(job: JobContext, request: protocol.Show) -> Manifest:
    return job.found(request.backup, request.to_restore)


def do_choose(job: JobContext, request: protocol.Choose) -> Manifest:
    return job.found(request.backup, to_restore=True)


class _Caller:
    def send(self, message: Message) -> None:
        _send(message)

    def await_go_on(self) -> None:
        _CONFIRMED.wait()


def do_exchange(job: JobContext, request: protocol.Exchange) -> dict[str, str]:
    from topologies.backup.restore.exchange_files import exchange

    job.require_repository()
    with verification.restoring(job, request.backup):
        return exchange(request, partial(read_files, job, request.wanted), _Caller())


def do_send(job: JobContext, request: protocol.Send) -> None:
    job.require_repository()
    with verification.restoring(job, request.backup):
        read_files(job, request.wanted, _send)


def do_extract(job: JobContext, request: protocol.Extract) -> int:
    job.require_repository()
    wanted = request.wanted
    if request.memory_bytes is not None:
        wanted = wanted[: fitting(FILES, [file.bytes for file in wanted], request.memory_bytes)]
        leave_processors_to_servers()
    size = sum(file.bytes for file in wanted)
    if is_left_to_servers(FILES, more_bytes=size):
        raise Unreachable(
            f"the Docker host has too little disk for {format_bytes(size)} of files that scratch servers load, because the nodes "
            "need the rest; free disk space there"
        )
    with (
        verification.restoring(job, request.restoring) if request.restoring else contextlib.nullcontext(),
        ThreadPoolExecutor(verification.READ_WIDTH) as pool,
    ):
        list(pool.map(lambda file: _extract(job, file), wanted))
    give_to_scratch_servers(FILES)
    return len(wanted)


def _extract(job: JobContext, wanted: WantedFile) -> None:
    """Write one snapshot; raises CheckFailed when it is not what was stored."""
    folder = FILES / wanted.node
    folder.mkdir()
    digest, size = hashlib.sha256(), 0
    try:
        with (folder / SNAPSHOT).open("wb") as file:
            for chunk in job.repository.read(wanted.snapshot, wanted.file):
                file.write(chunk)
                digest.update(chunk)
                size += len(chunk)
    except OSError as error:
        raise Unreachable(f"{wanted.file} cannot be written for a scratch server: {error.strerror}") from None
    if (size, digest.hexdigest()) != (wanted.bytes, wanted.sha256):
        raise CheckFailed(
            f"{wanted.file} of snapshot {wanted.snapshot[:8]} is not what was stored: {size} bytes with SHA-256 "
            f"{digest.hexdigest()[:16]}, the manifest says {wanted.bytes} with {wanted.sha256[:16]}"
        )


def do_secret(job: JobContext, request: protocol.StoreSecret) -> bool:
    home = job.home
    with home.lock("secret"):
        password, others = home.password(), home.all_secrets()
        home.store_secret(request.name, request.value)
        if (password, others) != (home.password(), home.all_secrets()):
            home.note(exported=None)  # a key that was exported before does not open the repository any more
        return password not in (None, home.password())


def do_record(job: JobContext, request: protocol.Record) -> None:
    newest = job.home.status().get("last_success") or {}
    if request.backup == newest.get("id"):  # it cannot have been pruned, and reading the catalogue takes half a second
        job.require_repository()
    else:
        job.find(request.backup)
    with contextlib.suppress(Busy), job.home.lock("record"):  # if busy, the running job has removed them
        remove_abandoned_locks(job)
    verification.record(job, request.backup, request.kind, request.state, request.content)


def do_last_rehearsal(job: JobContext, _request: protocol.LastRehearsal) -> float | None:
    last = job.home.status().get("last_rehearsal")
    return float(last["at"]) if last else None


def do_check(job: JobContext, request: protocol.Check) -> list[protocol.BackupCheck]:
    from topologies.backup.repository.checks import check

    return check(job, request)


def do_list_archives(job: JobContext, _request: protocol.ListArchives) -> dict[str, list[NodeArchive]]:
    from topologies.backup.job.archive_requests import list_archives

    return list_archives(job)


def do_extract_moment(job: JobContext, request: protocol.ExtractMoment) -> None:
    from topologies.backup.job.archive_requests import extract_moment

    extract_moment(job, request)


HANDLERS: dict[type[Request[Any]], Callable[[JobContext, Any], object]] = {
    protocol.Create: do_create,
    protocol.CreateAndCopy: do_create_and_copy,
    protocol.ListBackups: do_list,
    protocol.ListRehearsals: rehearsals.list_rehearsals,
    protocol.Show: do_show,
    protocol.Choose: do_choose,
    protocol.Verify: verification.verify,
    protocol.VerifyAndCopy: verification.verify_and_copy,
    protocol.Check: do_check,
    protocol.Prune: pruning.prune,
    protocol.Accept: verification.accept,
    protocol.Record: do_record,
    protocol.LastRehearsal: do_last_rehearsal,
    protocol.StoreSecret: do_secret,
    protocol.ExportKey: export_key,
    protocol.ImportKey: import_key,
    protocol.Exchange: do_exchange,
    protocol.Send: do_send,
    protocol.Extract: do_extract,
    protocol.ListArchives: do_list_archives,
    protocol.ExtractMoment: do_extract_moment,
}


def main() -> None:
    """Carry out the caller's requests. Ends early when standard input ends, because the caller is gone."""
    gc.freeze()  # speeds up exit, which the caller waits for: the GC skips imported objects
    gc.enable()
    setup = JobSetup.model_validate_json(sys.stdin.buffer.readline())
    request = protocol.decode(sys.stdin.buffer.readline(), Request)
    signal.signal(signal.SIGTERM, _interrupt)
    threading.Thread(target=_follow_stdin, daemon=True).start()
    threading.Thread(target=_send_heartbeats, daemon=True).start()
    try:
        job = JobContext(setup, BackupHome(), lambda text: _send(Line(text)), _send)
        while True:
            with job_is_alive(job.home) if request.locks_repository else contextlib.nullcontext():
                _send(Done(HANDLERS[type(request)](job, request)))
            line = _NO_REQUEST if request.is_last else _NEXT_REQUESTS.get()
            if line == _NO_REQUEST:
                return
            request = protocol.decode(line, Request)
    except ToolkitError as error:
        _send(Failed(str(error), int(error.exit_code), tuple(step.stored() for step in error.advice)))
    except KeyboardInterrupt:
        _send(Failed("interrupted", int(ExitCode.INTERRUPTED)))


def _send(message: Message) -> None:
    with _OUTPUT:
        sys.stdout.buffer.write(protocol.encode(message))
        sys.stdout.buffer.flush()


def _interrupt(_number: int, _frame: object) -> None:
    """Interrupt the job, and force an exit after END_SECONDS: restic may retry for 15 minutes while the job holds the lock."""
    end = threading.Timer(END_SECONDS, os._exit, (int(ExitCode.INTERRUPTED),))
    end.daemon = True
    end.start()
    raise KeyboardInterrupt


def _send_heartbeats() -> None:
    while True:
        _send(Heartbeat())
        time.sleep(HEARTBEAT_SECONDS)


def _follow_stdin() -> None:
    # Unbuffered: Python aborts at its exit if a daemon thread holds the lock of stdin's buffer.
    for line in os.fdopen(sys.stdin.fileno(), "rb", buffering=0, closefd=False):
        if line == protocol.GO_ON:
            _CONFIRMED.set()
        else:
            _NEXT_REQUESTS.put(line)
    os.kill(os.getpid(), signal.SIGTERM)
    # Python misses a signal that arrives just before the main thread begins to wait, until that wait is over.
    _NEXT_REQUESTS.put(_NO_REQUEST)
    time.sleep(END_SECONDS)
    os._exit(int(ExitCode.INTERRUPTED))
