"""Extracts the append-only files for a point in time from the archive, for scratch servers."""

from collections.abc import Iterator
from contextlib import contextmanager

from topologies.backup.job.protocol import ExtractMoment, ListArchives
from topologies.backup.job.run_job import run_job
from topologies.backup.point_in_time.restore_plan import (
    NodeArchive,
    NodeRestorePlan,
    StackRestorePlan,
    choose_archive,
    other_archive_warnings,
    plan_stack,
    write_manifest,
)
from topologies.backup.point_in_time.segments import wanted
from topologies.backup.restore.extract import temporary_volume, writer
from topologies.backup.stack_backups import StackBackups
from topologies.data.scratch_content import AOF_MANIFEST, FilesOnVolume
from topologies.util.progress import Report


def archived(backups: StackBackups, report: Report = lambda _: None) -> dict[str, list[NodeArchive]]:
    """The node archives of all stacks with this name, by owner id, this stack's first."""
    found = run_job(backups, ListArchives(), report)
    return dict(sorted(found.items(), key=lambda one: one[0] != backups.owner))


@contextmanager
def extracted_moment(
    backups: StackBackups, at: int, report: Report, owner: str | None = None
) -> Iterator[tuple[StackRestorePlan, list[FilesOnVolume]]]:
    """Each shard as it was at the end of second `at`, as content for scratch servers. Raises OutsideArchive.

    Of several stacks with this name, `owner` says which one is meant; by default see `choose_archive`.
    """
    known = archived(backups, report)
    owner = choose_archive(known, backups.owner, at) if owner is None else owner
    if known and owner != backups.owner:
        report(f"reading the archive of another stack called {backups.stack} (owner {owner or 'unknown'})")
    else:
        for warning in other_archive_warnings(known, owner):
            report(warning)
    plan = plan_stack(known.get(owner, []), at)
    bases = [f"{node.folder}/{node.base.name}" for node in plan.nodes]
    manifests = {f"{node.folder}/{AOF_MANIFEST}": write_manifest(node) for node in plan.nodes}
    with temporary_volume(backups.stack, report) as volume:
        run_job(writer(backups, volume), ExtractMoment(owner, wanted(plan), bases, manifests), report)
        yield plan, [_content(node, volume) for node in plan.nodes]


def _content(node: NodeRestorePlan, volume: str) -> FilesOnVolume:
    folder, _, chapter = node.folder.rpartition("/")
    source = f"aof:{node.folder}/{[one.name for one in node.increments]}/{node.at}"
    return FilesOnVolume(str(node.shard), source, volume, folder, node.databases, chapter, node.at, node.slots)
