"""Gives a stack that was just created the data of another one's backup: `restore_from` in a spec.

Its nodes are closed to applications from their first moment, because what an empty node accepts before the restore would be lost.
"""

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor

from topologies.backup.job.protocol import Show
from topologies.backup.job.run_job import run_job
from topologies.backup.restore.into_running_stack import restore
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.stack_backups import StackBackups
from topologies.docker.containers.node_containers import Containers
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed, HoldsData
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.closed_nodes import NOT_EMPTY, close_empty_volume, open_nodes
from topologies.servers.closed_for_restore import backup_to_come
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.inventory import Access
from topologies.util.plural import plural
from topologies.util.progress import Report


def close_new_nodes(image: str, volumes: Mapping[str, str], source: Mapping[str, str]) -> None:
    """Close nodes that do not exist yet, by their volumes, each with the address of its Docker engine.

    Volumes with data stay as they are: `restore_new_stack` does not touch them either.
    """

    def close(volume: str) -> str | None:
        return close_empty_volume(docker_client(volumes[volume]), image, volume, backup_to_come(source["stack"]))

    with ThreadPoolExecutor() as pool:
        problems = dict(zip(volumes, pool.map(close, volumes), strict=True))
    for volume, problem in problems.items():
        if problem and NOT_EMPTY not in problem:
            raise CheckFailed(f"volume {volume} cannot be closed to applications before the restore: {problem}")


def restore_new_stack(access: Access, source: Mapping[str, str], report: Report) -> str:
    """Restore the backup that a spec's `restore_from` names; returns its id.

    A stack that has data already, because it adopted kept volumes, is left as it is.
    """
    settings = BackupSettings(repository=source["repository"], ca=access.inventory.declared.backup.ca)
    backups = StackBackups(source["stack"], settings, access)
    manifest = run_job(backups, Show(source["backup"], to_restore=True))
    try:
        restored = restore(backups, access, manifest, report, options=RestoreOptions(within_up=True))
    except HoldsData as error:
        new = [node.name for node in observe_stack(access).closed_nodes if node.closed_for == backup_to_come(source["stack"])]
        open_nodes(access, Containers(access.inventory), [access.inventory.node(name) for name in new])
        report(f"restore_from is left alone: {error!s}")
        return "left alone: it holds data"
    expired = f" ({restored.expired:,} more had expired)" if restored.expired else ""
    report(f"restored backup {manifest.id} of stack {source['stack']}: {plural(restored.key_count, 'key')}{expired}")
    return manifest.id
