"""Makes or verifies a backup together with its digest, in one job.

Scratch servers load copies of the snapshots, which the job writes while it stores or reads them.
Equal checksums show that the repository holds the bytes that the servers have loaded.
"""

from contextlib import ExitStack, closing
from dataclasses import asdict

from topologies.backup.job.protocol import CreateAndCopy, Record, Verification, VerifyAndCopy, Watch
from topologies.backup.job.run_job import JobContainer, run_job
from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore.compatibility import engine_problem
from topologies.backup.restore.digest_check import ShardDigests, complete_digest, reading_digests, verify_digest
from topologies.backup.restore.extract import contents_on, temporary_volume, writer
from topologies.backup.stack_backups import StackBackups
from topologies.data.digest import Digest
from topologies.stack.inventory import Access
from topologies.util.progress import Report


def create_verified(backups: StackBackups, access: Access, report: Report, watch: Watch | None) -> Manifest:
    """Make a backup, and return its manifest with the digest. Raises as `run_job` and `verify_digest` do.

    If the Docker host has no room for the copies, the snapshots are fetched from the repository afterwards, a few at a time.
    """
    inventory = access.inventory
    digests: ShardDigests | None = None
    with ExitStack() as held:
        volume = held.enter_context(temporary_volume(backups.stack, report))
        job = held.enter_context(closing(JobContainer()))
        with_volume = writer(backups, volume)

        def load_copies(manifest: Manifest) -> None:
            nonlocal digests
            if engine_problem(manifest, inventory):  # verify_digest reports it, once the backup is complete
                return
            digests = held.enter_context(reading_digests(backups, inventory, manifest, report))
            digests.begin(contents_on(volume, manifest, manifest.shards))

        made = run_job(with_volume, CreateAndCopy(), report, watch=watch, on_copied=load_copies, container=job)
        if digests:
            digest = complete_digest(with_volume, made, digests, report, job)
    if digests is None:
        digest = verify_digest(backups, inventory, made, report)
    return made.model_copy(update={"digest": digest.to_data()})


def verify_with_digest(
    backups: StackBackups, access: Access, backup: str, report: Report
) -> tuple[Verification, Manifest, Digest]:
    """Compare a backup with its checksums and its digest, and record the outcome. The manifest is the one from before.

    Raises, and does without room for the copies, as `create_verified` does.
    """
    inventory = access.inventory
    with temporary_volume(backups.stack, report) as volume, closing(JobContainer()) as job:
        with_volume = writer(backups, volume)
        done, manifest, are_copied = run_job(with_volume, VerifyAndCopy(backup), report, container=job)
        passed = Record(done.id, "verification", "passed", asdict(done))
        if are_copied and not engine_problem(manifest, inventory):
            with reading_digests(backups, inventory, manifest, report) as digests:
                digests.begin(contents_on(volume, manifest, manifest.shards))
                digest = complete_digest(with_volume, manifest, digests, report, job)
            run_job(with_volume, passed, container=job)
            return done, manifest, digest
    digest = verify_digest(backups, inventory, manifest, report)
    run_job(backups, passed)
    return done, manifest, digest
