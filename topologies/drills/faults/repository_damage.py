"""Flips one bit in the middle of one data file of a stack's backup repository, and flips it back."""

import json
from contextlib import closing
from pathlib import Path

from docker.errors import DockerException

from topologies.backup.docker_objects import HOME, LOCAL, home_volume, repository_mount
from topologies.docker.containers.container import DEFAULT_NETWORK, ContainerFailed, Mount, run_container
from topologies.docker.engine.docker_client import docker_client
from topologies.drills.faults import repository_damage_agent
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.spec.host_names import LOCAL_HOST

AGENT = Path(repository_damage_agent.__file__)


class RepositoryDamage:
    """`is_done` tells whether the bit of `file` is flipped now."""

    def __init__(self, containers: StackContainers) -> None:
        self._containers = containers
        self._settings = containers.inventory.declared.backup
        self.is_done = False
        self.file = ""

    def files(self) -> dict[str, int]:
        """All data files with their sizes in bytes."""
        output = self._run("list")
        try:
            found: dict[str, int] = json.loads(output)
        except ValueError:
            raise FaultFailed(f"the files of the repository cannot be listed: {output!r}") from None
        return found

    def flip(self) -> None:
        """Invert the bit: the first time that is the damage, the second time the repair."""
        self._run("flip", self.file)
        self.is_done = not self.is_done

    def _run(self, *arguments: str) -> bytes:
        inventory = self._containers.inventory
        network = DEFAULT_NETWORK if inventory.is_on_hosts else inventory.network.name  # as for a backup job
        mounts = [Mount(home_volume(inventory.stack), str(HOME))]
        if source := repository_mount(inventory.stack, self._settings):
            mounts.append(Mount(source, LOCAL, writable=True))
        repository = self._settings.repository if self._settings.is_remote else LOCAL
        command = ["python3", "-c", AGENT.read_text(encoding="utf-8"), repository, *arguments]
        helper = self._containers.helper("damage", command, capabilities=["DAC_OVERRIDE"], mounts=mounts, network=network)
        try:
            with closing(docker_client(LOCAL_HOST)) as client:  # the repository is here, also for a stack with hosts
                return run_container(client, helper)
        except ContainerFailed as error:
            raise FaultFailed(str(error)) from None
        except DockerException as error:
            raise FaultFailed(f"the files of the repository cannot be reached: {error}") from None
