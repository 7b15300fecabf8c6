"""Brings files out of a repository onto a temporary Docker volume, from which scratch servers load them."""

import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from docker.errors import DockerException

from topologies.backup.docker_objects import FILES, LABEL
from topologies.backup.job.protocol import Extract, WantedFile
from topologies.backup.job.run_job import run_job
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.backup.stack_backups import StackBackups
from topologies.data.scratch_content import FilesOnVolume
from topologies.data.scratch_server import KIND
from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed, Unreachable
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import database_count
from topologies.util.progress import Report
from topologies.util.waiting import retry

PURPOSE = "files for scratch servers"
READING = "reading"
"""The purpose of the scratch servers that no later run uses again. After a kill, they would only hold on to their volume."""
FREE_SECONDS, POLL_SECONDS = 10.0, 0.2
"""A container that is being removed holds its volume for a moment longer."""


@contextmanager
def extracted(
    backups: StackBackups, manifest: Manifest, shards: Sequence[ShardRecord], report: Report, restoring: bool = False
) -> Iterator[list[FilesOnVolume]]:
    """Snapshots of a backup as content for scratch servers, within the context.

    `restoring` takes all, and keeps the backup from being pruned. Otherwise it has the first of `shards`, and as many more as
    the Docker host has room for. Raises CheckFailed for one that is not what was stored.
    """
    with temporary_volume(backups.stack, report) as volume:
        wanted = [WantedFile.of(str(shard.shard), shard) for shard in shards]
        memory = [shard.used_memory_bytes for shard in shards]
        request = Extract(wanted, manifest.id) if restoring else Extract(wanted, memory_bytes=memory)
        shards = shards[: run_job(writer(backups, volume), request, report)]
        yield contents_on(volume, manifest, shards)


def contents_on(volume: str, manifest: Manifest, shards: Sequence[ShardRecord]) -> list[FilesOnVolume]:
    """The snapshots that a job has written to `volume`."""
    databases = database_count(manifest.parameters)
    contents = []
    for shard in shards:
        name = str(shard.shard)
        contents.append(FilesOnVolume(name, f"{shard.snapshot}/{shard.sha256}", volume, name, databases))
    return contents


def writer(backups: StackBackups, volume: str) -> StackBackups:
    """The same backups, for a job that writes to `volume`."""
    return replace(backups, volumes={str(FILES): volume})


@contextmanager
def temporary_volume(stack: str, report: Report) -> Iterator[str]:
    """A volume for files of this run; removed at the end, with those that killed runs left.

    One that cannot be removed is reported, because it holds data in the clear.
    """
    name = f"redis-{stack}-files-{secrets.token_hex(4)}"
    client = docker_client(LOCAL_HOST)
    try:
        client.volumes.create(name, labels={LABEL: stack, **owned_objects.labels(PURPOSE, stack)})
    except DockerException as error:
        raise Unreachable(f"no volume can be made for the files: {error}") from None
    try:
        yield name
    finally:
        try:
            retry(f"the removal of {name}", lambda: _remove(client, stack, name), FREE_SECONDS, POLL_SECONDS, on=CheckFailed)
        except (CheckFailed, DockerException) as error:
            report(f"volume {name} may still hold data in the clear: {error!s}")
        client.close()


def _remove(client: Any, stack: str, name: str) -> None:
    owned_objects.remove_own(client, PURPOSE, stack, name)  # a script may have several backups open
    owned_objects.remove_abandoned(client, KIND.format(READING), stack)
    owned_objects.remove_abandoned(client, PURPOSE, stack)
