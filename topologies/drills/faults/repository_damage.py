"""Flips one bit in the middle of one data file of a stack's backup repository, and flips it back."""

import json
from pathlib import Path

from docker.errors import ContainerError, DockerException

from topologies.backup.job.job_context import HOME, LOCAL
from topologies.backup.job.run_job import home_volume, repository_mount
from topologies.drills.faults import repository_damage_agent
from topologies.drills.faults.containers import HELPER_IMAGE, StackContainers
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.spec.fields.backup import BackupSettings

AGENT = Path(repository_damage_agent.__file__)


class RepositoryDamage:
    """`is_done` tells whether the bit of `file` is flipped now."""

    def __init__(self, containers: StackContainers) -> None:
        self._containers = containers
        self._settings = BackupSettings.model_validate(containers.inventory.spec["backup"])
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
        mounts = {home_volume(inventory.stack): {"bind": str(HOME), "mode": "ro"}}
        if source := repository_mount(inventory.stack, self._settings):
            mounts[source] = {"bind": LOCAL, "mode": "rw"}
        repository = self._settings.repository if self._settings.is_remote else LOCAL
        try:
            output: bytes = self._containers.client.containers.run(
                HELPER_IMAGE, ["-c", AGENT.read_text(encoding="utf-8"), repository, *arguments], entrypoint="python3",
                user="0:0", network=inventory.network.name, remove=True, volumes=mounts,
                **self._containers.helper_options("damage"),
            )  # fmt: skip
        except ContainerError as error:
            message = error.stderr.decode(errors="replace") if isinstance(error.stderr, bytes) else ""
            raise FaultFailed(message.strip() or str(error)) from None
        except DockerException as error:
            raise FaultFailed(f"the files of the repository cannot be reached: {error}") from None
        return output
