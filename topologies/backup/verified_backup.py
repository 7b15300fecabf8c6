"""Makes a backup and computes its digest.

Scratch servers load copies of the snapshots, while the job stores the manifest and reads the snapshots back from the repository.
Equal checksums show that the repository holds the bytes that the servers have loaded.
"""

from contextlib import ExitStack, closing

from topologies.backup.job.protocol import CreateAndCopy, Watch
from topologies.backup.job.run_job import JobContainer, run_job
from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore.compatibility import engine_problem
from topologies.backup.restore.digest_check import ShardDigests, complete_digest, verify_digest
from topologies.backup.restore.extract import contents_on, temporary_volume, writer
from topologies.backup.stack_backups import StackBackups
from topologies.stack.inventory import Access
from topologies.stack.lock import DIGEST
from topologies.stack.stack import locks_of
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
            held.enter_context(locks_of(access).hold(DIGEST, report))
            digests = held.enter_context(closing(ShardDigests(manifest, inventory.temporary_engine, backups.stack, report)))
            digests.begin(contents_on(volume, manifest, manifest.shards))

        made = run_job(with_volume, CreateAndCopy(), report, watch=watch, on_copied=load_copies, container=job)
        if digests:
            digest = complete_digest(with_volume, made, digests, report, job)
    if digests is None:
        digest = verify_digest(backups, inventory, made, report)
    return made.model_copy(update={"digest": digest.to_data()})
