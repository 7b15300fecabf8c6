"""Creates the volumes of a stack's backups with their label, and keeps them in use while the stack runs.

`docker volume prune --all` deletes every volume that no container uses, and `docker system prune` removes stopped containers
first. So the volumes that no backup agent mounts get a keeper: a container that runs and does nothing.
"""

import logging
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from docker.errors import DockerException

from topologies.backup.docker_objects import KEPT, LABEL, archive_volume, home_volume, keeper_container, repository_volume
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Mount, start_container
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.volumes.node_volumes import DOCKER_SECONDS, has_volume
from topologies.errors import ToolkitError, Unreachable
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.spec.fields.backup import VOLUME, BackupSettings
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.progress import Report

PURPOSE = "backup keeper"

log = logging.getLogger(__name__)


def create_volumes(stack: str, *names: str) -> None:
    """Create those that are missing. Docker would do that for a container, but without a label. Raises Unreachable."""
    try:
        with closing(docker_client(LOCAL_HOST)) as client:
            for name in names:
                if not has_volume(client, name):
                    client.volumes.create(name, labels={LABEL: stack})
    except (DockerException, OSError) as error:
        raise Unreachable(f"the volumes for the backups of stack {stack} cannot be created: {error}") from None


def agent_volumes(stack: str, settings: BackupSettings) -> list[str]:
    """The volumes that the backup agent mounts; none for a stack without one."""
    if not settings.needs_agent:
        return []
    names = [home_volume(stack)]
    if settings.repository == VOLUME:
        names.append(repository_volume(stack))
    if settings.point_in_time:
        names.append(archive_volume(stack))
    return names


def keep_volumes(stack: str, settings: BackupSettings, report: Report) -> None:
    """Start, replace or remove the keeper of a running stack, as its volumes need. A failure is only reported."""
    with _local_engine(report, f"nothing keeps `docker volume prune` from the backups of stack {stack}") as client:
        if client is None:
            return
        existing = {name for name in (home_volume(stack), repository_volume(stack)) if has_volume(client, name)}
        unused = existing - set(agent_volumes(stack, settings))
        if unused and unused == _kept_volumes(client, stack):
            return
        owned_objects.remove_all(client, PURPOSE, stack)
        if unused:
            log.info("starting the keeper of %s", ", ".join(sorted(unused)))
            start_container(client, _keeper(stack, unused))


def remove_keeper(stack: str, report: Report) -> None:
    """Remove the keeper of a stack that goes down. A failure is only reported."""
    with _local_engine(report, f"the container {keeper_container(stack)} may be left") as client:
        if client is not None:
            owned_objects.remove_all(client, PURPOSE, stack)


@contextmanager
def _local_engine(report: Report, consequence: str) -> Iterator[Any]:
    """A client of this machine's engine, or None: a stack on Docker hosts needs none, and has no volumes of backups then."""
    try:
        client = docker_client(LOCAL_HOST, DOCKER_SECONDS)
    except Unreachable as error:
        log.info("this machine has no Docker engine: %s", error)
        yield None
        return
    try:
        with closing(client):
            yield client
    except (ToolkitError, DockerException, OSError) as error:
        report(f"warning: {consequence}: {error!s}")


def _kept_volumes(client: Any, stack: str) -> set[str]:
    labels = [f"{owned_objects.PURPOSE}={PURPOSE}", f"{owned_objects.STACK}={stack}"]
    names: set[str] = set()
    for container in client.api.containers(filters={"label": labels, "status": "running"}):
        names.update(mount["Name"] for mount in container["Mounts"] if mount["Type"] == "volume")
    return names


def _keeper(stack: str, volumes: set[str]) -> ContainerDescription:
    return ContainerDescription(
        image=CLIENT_IMAGE,
        command=["sleep", "infinity"],
        labels={LABEL: stack, **owned_objects.labels(PURPOSE, stack)},
        name=keeper_container(stack),
        mounts=[Mount(name, f"{KEPT}/{name}") for name in sorted(volumes)],
        memory_mib=16,
        restart="unless-stopped",
    )
