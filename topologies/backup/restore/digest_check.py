"""The digest of a backup: scratch servers load its snapshots and read it, the catalogue keeps it, and restores compare with it.

It runs on the machine of the caller, because jobs cannot create containers. It needs as much memory as the largest shard, and
takes several shards at once only where there is room.
"""

import os
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from contextlib import closing, contextmanager
from functools import reduce
from operator import add

from topologies.backup.job.protocol import Record
from topologies.backup.job.resource_limits import yield_to_servers
from topologies.backup.job.run_job import JobContainer, run_job
from topologies.backup.repository.catalogue import DATA_STEP
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.backup.restore.compatibility import engine_problem
from topologies.backup.restore.extract import extracted
from topologies.backup.stack_backups import StackBackups
from topologies.data.digest import Comparison, Digest, boundaries_from, compare_copies, compare_until_certain, of_data
from topologies.data.scratch_content import FilesOnVolume
from topologies.data.snapshot_digest import digest_snapshot
from topologies.data.stack_digest import digest_stack
from topologies.data.unreadable_entries import UnreadableEntry
from topologies.errors import CheckFailed, InvalidInput, Undetermined
from topologies.stack.inventory import Access, Inventory, TemporaryEngine
from topologies.stack.lock import DIGEST
from topologies.stack.stack import locks_of
from topologies.util.plural import plural
from topologies.util.progress import Report

SMALL_BYTES, SMALL_AT_ONCE = 4 << 20, 4
"""The time for such a backup goes into starting and removing containers, which mostly waits."""


class ShardDigests:
    """Reads the digests of a backup's snapshots, on half of the CPUs. `close` ends what is not done.

    Servers load from `begin` on, but are read only from `wait` on. Beside a backup job, the reading would take all CPUs,
    and clients would wait for their turn.
    """

    def __init__(self, manifest: Manifest, engine: TemporaryEngine, stack: str, report: Report) -> None:
        now_ms = time.time_ns() // 1_000_000
        self._boundaries = of_data(manifest.digest).boundaries_ms if manifest.digest else boundaries_from(now_ms)
        self._engine = engine
        self._stack = stack
        self._report = report
        self._may_read = threading.Event()
        self._stopping = threading.Event()
        self._pool = ThreadPoolExecutor(shards_at_once(manifest), "digest", initializer=yield_to_servers)
        self._readings: dict[str, Future[Digest]] = {}

    def begin(self, contents: Sequence[FilesOnVolume]) -> None:
        for content in contents:
            self._readings[content.name] = self._pool.submit(self._read, content)

    def wait(self) -> dict[str, Digest]:
        """The digests of all shards that were begun, by their number. The first failure, or an interrupt, ends the others."""
        self._may_read.set()
        try:
            for reading in as_completed(self._readings.values()):
                reading.result()
        except BaseException:
            self.close()
            raise
        return {name: reading.result() for name, reading in self._readings.items()}

    def close(self) -> None:
        self._stopping.set()
        self._may_read.set()
        self._pool.shutdown()

    def _read(self, content: FilesOnVolume) -> Digest:
        self._go_on(None)
        self._report(f"shard {content.name}: loading it into a scratch server and reading its digest")
        return digest_snapshot(content, self._engine, self._stack, self._boundaries, self._await_turn, self._go_on)

    def _await_turn(self, progress: object) -> None:
        self._may_read.wait()
        self._go_on(progress)

    def _go_on(self, _progress: object) -> None:
        if self._stopping.is_set():
            raise Undetermined("the digest was given up")


def shards_at_once(manifest: Manifest) -> int:
    """How many shards are read at once."""
    half_of_cpus = max(1, (os.cpu_count() or 1) // 2)
    return max(half_of_cpus, SMALL_AT_ONCE) if manifest.bytes < SMALL_BYTES else half_of_cpus


def verify_digest(backups: StackBackups, inventory: Inventory, manifest: Manifest, report: Report) -> Digest:
    """Load every snapshot of a backup with servers of the stack's engine, and read the digest of its data.

    It is written to the catalogue, or compared with the one there. Raises CheckFailed, and notes that in the catalogue, when a
    snapshot cannot be loaded or its data is different. An engine that cannot read any such backup proves nothing: InvalidInput.
    Waits while another process does the same for this stack.
    """
    if problem := engine_problem(manifest, inventory):
        raise InvalidInput(f"the data of backup {manifest.id} was not compared: {problem}")
    with reading_digests(backups, inventory, manifest, report) as digests:
        return complete_digest(backups, manifest, digests, report)


@contextmanager
def reading_digests(backups: StackBackups, inventory: Inventory, manifest: Manifest, report: Report) -> Iterator[ShardDigests]:
    """Waits while another process reads digests of this stack's backups."""
    with (
        locks_of(backups.access or backups.stack).hold(DIGEST, report),
        closing(ShardDigests(manifest, inventory.temporary_engine, backups.stack, report)) as digests,
    ):
        yield digests


def complete_digest(
    backups: StackBackups, manifest: Manifest, digests: ShardDigests, report: Report, job: JobContainer | None = None
) -> Digest:
    """Read the shards that `digests` has not begun, and then do as `verify_digest` says. `job` may wait to note the result."""
    known = of_data(manifest.digest) if manifest.digest else None
    try:
        shards = digests.wait()
        while left := manifest.shards[len(shards) :]:
            report("reading the backup from the repository")
            with extracted(backups, manifest, left, report) as contents:
                digests.begin(contents)
                shards = digests.wait()
        found = reduce(add, shards.values())
        comparison = compare_copies(known, found) if known else None
        if comparison and comparison.certain:
            require_equal(comparison, f"backup {manifest.id} has other data than when it was read first")
    except (InvalidInput, CheckFailed) as error:
        if isinstance(error, UnreadableEntry) and error.reader != (manifest.engine, manifest.version):
            raise  # the version that wrote the backup may read it
        failure = {"reason": str(error), "step": DATA_STEP}
        run_job(backups, Record(manifest.id, "verification", "failed", failure), container=job)
        raise CheckFailed(f"backup {manifest.id} is damaged: ", error) from None
    if comparison is None or not comparison.equal:  # a digest of an earlier release may have been read while keys expired
        parts = {name: digest.to_data() for name, digest in shards.items()}
        run_job(backups, Record(manifest.id, "digest", "passed", {**found.to_data(), "shards": parts}), container=job)
    return found


def compare_with_stack(manifest: Manifest, access: Access, targets: Mapping[str, ShardRecord]) -> Comparison | None:
    """Compare the data of primaries with the digests of the shards that they have loaded; None without a digest in the catalogue.

    Raises CheckFailed when they differ, Undetermined when the data changes all the time. Applications must be locked out.
    """
    if manifest.digest is None:
        return None
    known = reduce(add, (of_data(manifest.digest["shards"][str(shard.shard)]) for shard in targets.values()))
    found = compare_until_certain(
        known, lambda: digest_stack(access, known.boundaries_ms, only=targets, gently=False).total, compare_copies
    )
    require_equal(found, f"backup {manifest.id} and stack {access.inventory.stack} hold different data")
    return found


def not_compared(keys: int, fields: int, values: int = 0) -> str:
    """The end of a verdict: what a comparison has left out, if anything."""
    left_out = " and ".join(plural(count, noun) for noun, count in (("key", keys), ("hash field", fields)) if count)
    parts = [f"{left_out} that may have expired"] if left_out else []
    parts += [f"the values of {plural(values, 'key')} of modules, whose DUMP varies"] if values else []
    return f" (not compared: {'; '.join(parts)})" if parts else ""


def require_equal(found: Comparison, sentence: str) -> None:
    """Raises CheckFailed with `sentence` and the differences, Undetermined when the data changed all the time."""
    if not found.equal and not found.certain:
        doubt = "data changed while it was read, or an earlier release took the digest"
        raise Undetermined(f"{sentence}, but {doubt}: {'; '.join(found.differences)}")
    if not found.equal:
        raise CheckFailed(f"{sentence}: {'; '.join(found.differences)}")
