"""Lets a restore replace the data of a shard whose nodes do not start because their files are damaged.

Such a node keeps its files and fails again and again, since they may be the only copy (topologies/node/data_files.sh). A restore
moves them aside, and the node starts empty and closed to applications.
"""

from collections.abc import Collection

from docker.errors import DockerException

from topologies.backup.docker_objects import FOREIGN_FILE_CAPABILITIES
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ROOT, ContainerDescription, ContainerFailed, Mount, run_container
from topologies.docker.containers.node_containers import DATA, Containers
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import CheckFailed
from topologies.health.observing.observation import Observation
from topologies.health.observing.shards import live_shards
from topologies.servers.closed_for_restore import FILE
from topologies.stack.inventory import Inventory, NodeEntry

PURPOSE = "volume-closer"
LAST_WORDS = "is damaged, and there is no primary to copy the data from"
LOG_LINES = 3
SET_ASIDE = f"""
set -e; umask 077; cd {DATA}
aside=damaged-$(date -u +%Y%m%dT%H%M%SZ)
mkdir -p "$aside"
printf '%s\\n' "$BACKUP" > {FILE}
chown "$(stat -c %u:%g .)" {FILE} "$aside"
for file in dump.rdb appendonlydir; do [ ! -e "$file" ] || mv "$file" "$aside/"; done
rm -rf pinned
"""
"""The node is closed first, so that it never starts empty and open. `pinned` only holds links to the same files."""


def damaged_nodes(observation: Observation, inventory: Inventory, only_shard: int | None) -> list[NodeEntry]:
    """The nodes of shards in which every node has just failed to load its files."""
    engines = StackEngines(inventory)

    def is_damaged(node: NodeEntry) -> bool:
        return LAST_WORDS in engines.of(node).api.logs(node.container, tail=LOG_LINES).decode(errors="replace")

    shards = (shard for shard in live_shards(observation, inventory).values() if only_shard in (None, shard.number))
    silent = [list(map(inventory.node, s.nodes)) for s in shards if not any(observation.of(name).reachable for name in s.nodes)]
    return [node for nodes in silent if all(map(is_damaged, nodes)) for node in nodes]


def set_files_aside(containers: Containers, nodes: Collection[NodeEntry], backup: str) -> None:
    """Restart nodes without their data files, closed for the restore of `backup`. Raises CheckFailed."""
    inventory = containers.inventory
    engines = StackEngines(inventory)
    containers.kill(nodes)
    for node in nodes:
        helper = ContainerDescription(
            image=inventory.engine.image,
            command=["sh", "-c", SET_ASIDE],
            labels=owned_objects.labels(PURPOSE, inventory.stack),
            environment={"BACKUP": backup},
            user=ROOT,
            capabilities=FOREIGN_FILE_CAPABILITIES,
            mounts=[Mount(node.volume, DATA, writable=True)],
        )
        try:
            run_container(engines.of(node), helper)
        except (ContainerFailed, DockerException) as error:
            raise CheckFailed(f"the damaged files of {node.name} could not be moved aside: ", error) from None
    containers.start(nodes)
