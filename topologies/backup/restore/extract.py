"""Brings files out of a repository onto a temporary Docker volume, from which scratch servers load them."""

import secrets
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from docker.errors import DockerException

from topologies.backup.job.job_context import FILES
from topologies.backup.job.run_job import LABEL, StackBackups, run_job
from topologies.backup.repository.catalogue import shard_file
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.backup.restore.exchange_files import VOLUME_CAPABILITIES
from topologies.data.scratch_content import FilesOnVolume
from topologies.errors import CheckFailed, Unreachable
from topologies.hosts import owned_objects
from topologies.hosts.docker_client import docker_client
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import database_count

PURPOSE = "files for scratch servers"
FREE_SECONDS, POLL_SECONDS = 10.0, 0.2
"""A container that is being removed holds its volume for a moment longer."""

Report = Callable[[dict[str, Any]], None]


@contextmanager
def extracted(
    backups: StackBackups, manifest: Manifest, shards: Sequence[ShardRecord], report: Report, restoring: bool = False
) -> Iterator[list[FilesOnVolume]]:
    """Snapshots of a backup as content for scratch servers, within the context. `restoring` keeps the backup from being pruned.

    Raises CheckFailed for one that is not what was stored.
    """
    with temporary_volume(backups.stack, report) as volume:
        files = [
            {**one.model_dump(include={"snapshot", "bytes", "sha256"}), "file": shard_file(one.shard), "folder": str(one.shard)}
            for one in shards
        ]
        run_job(writer(backups, volume), "extract", report, files=files, restoring=manifest.id if restoring else None)
        databases = database_count(manifest.parameters)
        yield [FilesOnVolume(str(one.shard), f"{one.snapshot}/{one.sha256}", volume, str(one.shard), databases) for one in shards]


def writer(backups: StackBackups, volume: str) -> StackBackups:
    """The same backups, for a job that writes to `volume`."""
    return replace(backups, volumes={str(FILES): volume}, capabilities=VOLUME_CAPABILITIES)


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
            _remove_volumes(client, stack)
        except (CheckFailed, DockerException) as error:
            report({"event": "phase", "text": f"volume {name} may still hold data in the clear: {error}"})
        client.close()


def _remove_volumes(client: Any, stack: str) -> None:
    deadline = time.monotonic() + FREE_SECONDS
    while True:
        try:
            owned_objects.remove_own(client, PURPOSE, stack)
            owned_objects.remove_abandoned(client, PURPOSE, stack)
        except CheckFailed:
            if time.monotonic() > deadline:
                raise
            time.sleep(POLL_SECONDS)
        else:
            return
