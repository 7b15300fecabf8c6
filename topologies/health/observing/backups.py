"""Finds out whether a stack can have backups, so that a diagnosis advises only a restore that can work."""

import logging

from docker.errors import DockerException

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.volumes.node_volumes import DOCKER_SECONDS, has_volume
from topologies.errors import Unreachable
from topologies.spec.fields.backup import VOLUME
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory

BACKUP_HOME = "redis-{stack}-backup"
"""The volume that the first backup of a stack creates (`backup/docker_objects.py`)."""

log = logging.getLogger(__name__)


def may_have_backups(inventory: Inventory) -> bool:
    """Whether a backup was ever made here, or the spec names a place where one may be. The repository is not read."""
    settings = inventory.declared.backup
    if settings.needs_agent or settings.repository != VOLUME:
        return True
    return has_backup_home(inventory.stack) is not False


def has_backup_home(stack: str) -> bool | None:
    """Whether a backup command has ever run for this stack on this Docker engine; None if the engine does not say."""
    try:
        return has_volume(docker_client(LOCAL_HOST, DOCKER_SECONDS), BACKUP_HOME.format(stack=stack))
    except (Unreachable, DockerException, OSError) as error:
        log.info("whether stack %s has backups is unknown: %s", stack, error)
        return None
