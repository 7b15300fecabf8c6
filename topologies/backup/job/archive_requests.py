"""The requests to a job that read the archive."""

from topologies.backup.docker_objects import FILES
from topologies.backup.job import protocol
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.snapshot_copies import give_to_scratch_servers
from topologies.backup.point_in_time.archive_repository import ArchiveRepository, owners
from topologies.backup.point_in_time.archiver import archive_repository
from topologies.backup.point_in_time.missing_pieces import describe_missing, without_files
from topologies.backup.point_in_time.restore_plan import NodeArchive
from topologies.backup.repository.restic import NoRepository
from topologies.data.append_only_rewrite import rewrite_in_place
from topologies.errors import Unreachable
from topologies.remedies import Remedy


def list_archives(job: JobContext) -> dict[str, list[NodeArchive]]:
    job.require_password()
    repository = archive_repository(job)
    try:
        found = owners(repository, job.stack)
    except NoRepository:
        missing = f"there is no archive at {repository.place} yet; with backup.point_in_time, the backup agent creates it"
        raise NoRepository(missing, Remedy.STATUS(when="to see what it is doing")) from None
    archives = {}
    for owner in found:
        index, lost = ArchiveRepository(repository, job.stack, owner).load_with_missing()
        if lost:
            job.report(f"warning: {describe_missing(lost)}")
        archives[owner] = without_files(index.archives.values(), lost)
    return archives


def extract_moment(job: JobContext, request: protocol.ExtractMoment) -> None:
    job.require_password()
    archive = ArchiveRepository(archive_repository(job), job.stack, request.owner)
    archive.fetch_moment(request.wanted, request.bases, FILES, job.report)
    for name, text in request.manifests.items():
        (FILES / name).write_text(text)
    try:
        rewrite_in_place([FILES / name for name in request.wanted])
    except OSError as error:
        raise Unreachable(f"the append-only files cannot be written for a scratch server: {error.strerror}") from None
    give_to_scratch_servers(FILES)
