"""A node that is gone with its container and its data: only provisioning brings it back."""

import contextlib
from collections.abc import Sequence

from docker.errors import APIError, NotFound

from topologies.backup.docker_objects import agent_container, file_server_container
from topologies.docker.state.update_stack import update_stack
from topologies.docker.volumes.data_volumes import delete_volume
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Declaration, Fault, Scene, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.plan import FaultPlan
from topologies.drills.faults.process import ensure_all_running
from topologies.remedies import Remedy
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.stack import origin_of


def create_missing_nodes(access: Access, containers: StackContainers, nodes: Sequence[NodeEntry]) -> str | None:
    """Have `pulumi up --refresh` create the nodes whose containers are gone; returns what was done, None if all are there.

    Raises ToolkitError if that fails, and FaultFailed if a container is still missing.
    """
    missing = containers.engines.absent(nodes)
    if not missing:
        return None
    changes = update_stack(origin_of(access), refresh=True)
    still_missing = ", ".join(node.name for node in containers.engines.absent(missing))
    if still_missing:
        raise FaultFailed(f"`pulumi up --refresh` succeeded ({changes}), but {still_missing} is still missing")
    names = ", ".join(node.name for node in missing)
    return f"`pulumi up --refresh` created {names} again ({changes}){advice_for_empty_shards(containers.inventory, missing)}"


def advice_for_empty_shards(inventory: Inventory, lost: Sequence[NodeEntry]) -> str:
    """What to do if these nodes were all copies of a shard's data; empty if they were not. Pure."""
    names = {node.name for node in lost}
    members = {number: {node.name for node in inventory.data_nodes if node.shard == number} for number in inventory.shards}
    shards = ", ".join(str(number) for number, nodes in members.items() if nodes <= names)
    if not shards:
        return ""
    return f"; they were all copies of shard {shards}, which is empty now; {Remedy.RESTORE_WITH_LOSS(inventory.stack)!s}"


class RemoveNode(Fault):
    """Container and data volume are removed, as if the machine never came back. Healed by `pulumi up --refresh`."""

    declaration = Declaration("remove", kind="power-loss")  # nobody resets connections to its address, or answers new ones
    traits = Traits(ends_servers=True, needs_replica=True, needs_pulumi=True)
    redundancy_includes_healing = True

    def __init__(self, scene: Scene, targets: Sequence[NodeEntry], plan: FaultPlan | None = None) -> None:
        super().__init__(scene, targets, plan)
        self._volumes: dict[str, str] = {}

    def prepare(self) -> None:
        origin_of(self.access)  # only Pulumi can heal this fault
        for node in self.targets:
            mounts = self.containers.of(node).attrs["Mounts"]
            volume = next((str(mount["Name"]) for mount in mounts if mount.get("Destination") == "/data"), None)
            if volume is None:
                raise FaultFailed(f"{node.container} has no data volume that could be removed")
            self._volumes[node.name] = volume

    def inject(self) -> str:
        self.containers.each(self.targets, lambda node: self.containers.order(node, "remove", force=True))
        if self.containers.inventory.declared.backup.point_in_time:
            self._remove_archive_readers()
        self.containers.each(self.targets, self._remove_volume)
        return f"{', '.join(self.names)} removed, container and data volume"

    def _remove_archive_readers(self) -> None:
        """They read the volumes, and Docker removes none that is in use. `pulumi up --refresh` creates them again."""
        inventory = self.containers.inventory
        name = file_server_container(inventory.stack) if inventory.is_on_hosts else agent_container(inventory.stack)
        for node in self.targets:
            with contextlib.suppress(NotFound):
                self.containers.engines.of(node).containers.get(name).remove(force=True)

    def _remove_volume(self, node: NodeEntry) -> None:
        try:
            delete_volume(self.containers.engines.of(node), self._volumes[node.name])
        except APIError as error:
            raise FaultFailed(f"the volume of {node.container} cannot be removed: {error.explanation or error}") from None

    def evidence(self) -> str:
        missing = self.containers.engines.absent(self.targets)
        left = [node.container for node in self.targets if node not in missing]
        for node in self.targets:
            with contextlib.suppress(NotFound):
                left.append(str(self.containers.engines.of(node).volumes.get(self._volumes[node.name]).name))
        if left:
            raise FaultFailed(f"{', '.join(left)} is still there")
        return (
            f"Docker knows neither {', '.join(node.container for node in self.targets)} nor {', '.join(self._volumes.values())}"
        )

    def heal(self) -> str:
        created = create_missing_nodes(self.access, self.containers, self.targets)
        ensure_all_running(self.containers, self.targets)
        return created or "all containers are there"
