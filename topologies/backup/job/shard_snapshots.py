"""Takes snapshots of all shards at the same time, straight into the repository.

The source is only read. With a pause, writes on all primaries wait until every snapshot has begun, at most as long as the spec
allows.
"""

import hashlib
import threading
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager
from itertools import chain

from topologies.backup.job.protocol import Transfer, Watch
from topologies.backup.job.resource_limits import RateLimit
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.job.snapshot_stream import SnapshotStream, StreamBroken
from topologies.backup.job.source_nodes import SnapshotSource, offset_of
from topologies.backup.job.spool import Spool
from topologies.backup.repository.catalogue import shard_file, tags_of
from topologies.backup.repository.manifest import ShardRecord
from topologies.backup.repository.restic import Repository
from topologies.errors import CheckFailed, ToolkitError
from topologies.servers.node_connections import Fleet, endpoint
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.inventory import Access, Inventory
from topologies.util.byte_sizes import format_bytes
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

USER = "backup"
WIDTH = 8
"""Most snapshots at the same time without a pause: each needs a restic of its own and a fork of its source."""
MOST_UPLOADS = 16
"""With a pause all snapshots begin at once, but the memory of a job is enough for so many restics only. The others wait."""
PROGRESS_SECONDS = 1.0
CATCH_UP_SECONDS = 0.002
SAMPLE_BYTES = 1 << 18
WORTHWHILE_SAVING = 0.05
"""Share of its size that a sample has to lose by compression."""


class _GivenUp(ToolkitError):
    """A shard's snapshot was ended because another one failed."""


class ShardSnapshots:
    """The snapshots of one backup. After `take`, `records` has those that were stored, `pause_seconds` how long writes waited."""

    def __init__(
        self,
        access: Access,
        settings: BackupSettings,
        repository: Repository,
        backup_id: str,
        report: Report,
        watch: Watch,
        copies: SnapshotCopies,
    ) -> None:
        self.records: list[ShardRecord] = []
        self.pause_seconds: float | None = None
        self._access, self._settings, self._repository = access, settings, repository
        self._backup_id, self._report, self._watch = backup_id, report, watch
        self._copies = copies
        self._rate_limit = RateLimit(settings.rate_limit) if settings.rate_limit else None
        self._may_begin = threading.Event()
        self._stopping = threading.Event()
        self._all_begun = threading.Event()
        self._not_begun = 0
        self._lock = threading.Lock()
        self._uploads = threading.Semaphore(MOST_UPLOADS)

    def take(self, fleet: Fleet, sources: Sequence[SnapshotSource]) -> None:
        """Take all snapshots. The first failure ends the others, because a part of a backup is worth nothing."""
        self._not_begun = len(sources)
        self._copies.begin(sources)
        is_paused = self._settings.pause_milliseconds > 0
        width = len(sources) if is_paused else min(WIDTH, len(sources))
        with ThreadPoolExecutor(max(1, width), thread_name_prefix="shard") as pool:
            jobs = [pool.submit(self._guarded, source) for source in sources]
            try:
                if is_paused:
                    self._begin_during_pause(fleet, sources)
                self._may_begin.set()
                self.records = _results(jobs)
            except BaseException:
                self._give_up()
                raise

    def _begin_during_pause(self, fleet: Fleet, sources: Sequence[SnapshotSource]) -> None:
        """Let all snapshots begin while writes wait. Raises CheckFailed when the servers ended the pause before."""
        longest = self._settings.pause_milliseconds / 1000
        with _paused_writes(fleet, sources, self._settings.pause_milliseconds) as elapsed:
            self._may_begin.set()
            have_begun = self._all_begun.wait(max(0.0, longest - elapsed()))  # catching up took a part of the pause
            self.pause_seconds = elapsed()
        if not self._stopping.is_set() and (not have_begun or self.pause_seconds > longest):
            raise CheckFailed(
                f"the snapshots did not all begin within a pause of {self._settings.pause_milliseconds} ms, so they do not show "
                "one moment; raise backup.pause_milliseconds, or set it to 0 for a backup with a stated skew"
            )

    def _guarded(self, source: SnapshotSource) -> ShardRecord:
        try:
            return self._store(source)
        except BaseException:
            self._give_up()
            raise

    def _give_up(self) -> None:
        """End all snapshots. Threads that wait for them end, too."""
        self._stopping.set()
        self._may_begin.set()
        self._all_begun.set()

    def _has_begun(self) -> None:
        """Called for each snapshot when its first byte comes, which is after the server's fork."""
        with self._lock:
            self._not_begun -= 1
            if self._not_begun == 0:
                self._all_begun.set()

    def _store(self, source: SnapshotSource) -> ShardRecord:
        """Copy one snapshot from the server into the repository, computing its checksum on the way."""
        checksum, size, reported_at = hashlib.sha256(), 0, 0.0
        inventory = self._access.inventory
        tags = tags_of(inventory.stack, self._backup_id, "shard", shard=str(source.shard), owner=inventory.owner)
        with self._stream(source) as stream, ExitStack() as spooling:
            self._may_begin.wait()
            self._require_others(source)
            began, forked_at = time.time(), [0.0]
            start = stream.begin()
            if start.offset < source.acknowledged_offset:  # a server may share a snapshot that it has begun for another replica
                raise StreamBroken(f"{source.node.name} offered a snapshot that lacks writes from before the backup")

            def on_first() -> None:
                forked_at[0] = time.time()
                self._has_begun()

            chunks: Iterator[bytes | memoryview] = stream.chunks(on_first)
            if folder := self._repository.waiting_folder:
                chunks = iter(spooling.enter_context(Spool(chunks, folder)))
            head = beginning(chunks)
            with self._uploads, self._repository.store(shard_file(source.shard), tags, compress=is_compressible(head)) as upload:
                for chunk in chain((head,), chunks):
                    self._require_others(source)
                    checksum.update(chunk)
                    upload.write(chunk)
                    self._copies.write(source.shard, chunk)
                    size += len(chunk)
                    if time.monotonic() - reported_at > PROGRESS_SECONDS:
                        reported_at = time.monotonic()
                        self._repository.require_room()
                        self._watch(Transfer(f"shard {source.shard}", size, source.used_memory_bytes))
                ended = time.time()
                snapshot = upload.finish()
        self._report(f"shard {source.shard}: {format_bytes(size)} in {ended - began:.1f} s from {source.node.name}")
        return ShardRecord(
            shard=source.shard, slots=source.slots, source=source.node.name, source_role=source.role, lag_bytes=source.lag_bytes,
            replication_id=start.replication_id, offset=start.offset, began=began, cut=forked_at[0], ended=ended,
            keys=source.keys, used_memory_bytes=source.used_memory_bytes, data_memory_bytes=source.data_memory_bytes,
            bytes=size, sha256=checksum.hexdigest(), snapshot=snapshot, expiries=source.expiries,
        )  # fmt: skip

    def _stream(self, source: SnapshotSource) -> SnapshotStream:
        inventory, password = self._access.inventory, self._access.credentials.password(USER)
        alias = known_replica(inventory, source)
        return SnapshotStream(source.node, USER, password, endpoint(source.node), alias, self._rate_limit, inventory.ca)

    def _require_others(self, source: SnapshotSource) -> None:
        if self._stopping.is_set():
            raise _GivenUp(f"shard {source.shard} was given up because another one failed")


def _results(jobs: Sequence[Future[ShardRecord]]) -> list[ShardRecord]:
    """The results of all; raises the failure that made the others give up."""
    wait(jobs)
    failures = [error for job in jobs if (error := job.exception())]
    for failure in sorted(failures, key=lambda error: isinstance(error, _GivenUp)):
        raise failure
    return [job.result() for job in jobs]


def known_replica(inventory: Inventory, source: SnapshotSource) -> tuple[str, int] | None:
    """The address that the reader of a snapshot announces. Sentinels would register an unknown one as another replica. Pure."""
    if not inventory.sentinels or source.role == "replica":
        return None
    return next(((node.address, node.port) for node in inventory.data_nodes if node.name != source.node.name), None)


def beginning(chunks: Iterable[bytes | memoryview]) -> bytes:
    """Take the first `SAMPLE_BYTES` or more off a stream; less when it ends before."""
    head = bytearray()
    for chunk in chunks:
        head += chunk
        if len(head) >= SAMPLE_BYTES:
            break
    return bytes(head)


def is_compressible(sample: bytes) -> bool:
    """Whether compressing a snapshot that begins so is worth a quarter of restic's time. Pure.

    Keys are in the order of their hashes, so the beginning of a snapshot is like the rest of it.
    """
    return len(zlib.compress(sample, 1)) < len(sample) * (1 - WORTHWHILE_SAVING)


@contextmanager
def _paused_writes(fleet: Fleet, sources: Sequence[SnapshotSource], milliseconds: int) -> Iterator[Callable[[], float]]:
    """Make writes wait on all primaries, until the sources have everything that was written before; yields the seconds since
    then.

    The servers end the pause themselves after `milliseconds`, even if this process dies.
    """
    names = [source.primary.name for source in sources]
    pause = Deadline("the replicas to catch up", milliseconds / 1000, CATCH_UP_SECONDS)
    try:
        for name, answer in fleet.each(lambda link: link.ask("CLIENT", "PAUSE", milliseconds, "WRITE"), names).items():
            if isinstance(answer, ToolkitError):
                raise CheckFailed(f"writes on {name} could not be paused: ", answer)
        _await_replicas(fleet, sources, pause)
        yield lambda: pause.elapsed
    finally:
        fleet.each(lambda link: link.ask("CLIENT", "UNPAUSE"), names)


def _await_replicas(fleet: Fleet, sources: Sequence[SnapshotSource], deadline: Deadline) -> None:
    """Wait until the replicas among the sources have reached their primaries."""
    for source in sources:
        if source.role == "primary":
            continue
        wanted = offset_of(fleet.links[source.primary.name])
        while offset_of(fleet.links[source.node.name]) < wanted:
            if not deadline.pause(source.node.name):
                raise CheckFailed(f"{source.node.name} did not catch up with {source.primary.name} within the pause")
