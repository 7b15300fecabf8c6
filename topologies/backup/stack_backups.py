"""Where the backups of a stack are, and how jobs and the agent reach its nodes."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from topologies.backup.job.protocol import JobSetup
from topologies.docker.engine.docker_context import container_proxies
from topologies.spec.fields.backup import SFTP, BackupSettings
from topologies.spec.time_zones import zone_rules
from topologies.stack.inventory import Access, Inventory


@dataclass(frozen=True)
class StackBackups:
    """`access` is None for a stack that is not up."""

    stack: str
    settings: BackupSettings
    access: Access | None = None
    volumes: Mapping[str, str] = field(default_factory=dict)
    """Volumes of servers that the job writes to, by their mount point."""
    home: str | None = None
    """The volume with the password of the repository; default: the stack's own."""
    uses_repository: bool = True
    configured_owner: str = ""
    """The owner id of a stack that is not up, by its configuration; empty when only the key of its backups is known."""

    @property
    def owner(self) -> str:
        """The owner id, which tells this stack's backups from those of another machine's stack with the same name."""
        return self.access.inventory.owner if self.access else self.configured_owner

    def setup(self) -> JobSetup:
        uses_http = self.settings.is_remote and not self.settings.repository.startswith(SFTP)
        return JobSetup(
            stack=self.stack,
            stack_owner=self.owner,
            settings=self.settings,
            time_zone_rules=zone_rules(self.settings.time_zone),
            inventory=_reachable(self.access.inventory) if self.access else None,
            passwords={"backup": self.access.credentials.password("backup")} if self.access else {},
            proxy=container_proxies() if uses_http else {},
        )


def inside(inventory: Inventory) -> Inventory:
    """The inventory for a container in the stack's network, which reaches nodes at their own addresses."""
    nodes = [node.model_copy(update={"host": node.address, "host_port": node.port, "published": ()}) for node in inventory.nodes]
    return inventory.model_copy(update={"nodes": tuple(nodes)})


def _reachable(inventory: Inventory) -> Inventory:
    """Nodes on other machines are reached at their published addresses."""
    return inventory if inventory.is_on_hosts else inside(inventory)
