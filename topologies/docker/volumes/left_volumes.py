"""Marks the volumes of nodes that are not part of a stack any more, so that their files do not return when it grows again.

A node that leaves in order empties its volume. One that was killed, removed by hand or down at that time could not.
"""

from topologies.docker.engine.stack_engines import StackEngines
from topologies.docker.volumes.copy_to_volume import copy_to_volume
from topologies.docker.volumes.volume_files import LEFT, parse_identity, read_files
from topologies.plan.nodes import LABEL_PREFIX
from topologies.stack.inventory import Inventory


def mark_left_volumes(inventory: Inventory) -> None:
    """For a stack that is as declared. A node that starts on such a volume sets its files aside (node/data_files.sh)."""
    stack, image = inventory.stack, inventory.engine.image
    labels = [f"{LABEL_PREFIX}.stack={stack}", f"{LABEL_PREFIX}.owner={inventory.owner}", f"{LABEL_PREFIX}.node"]
    planned = {node.volume for node in inventory.nodes}
    for host, client in zip(inventory.docker_hosts, StackEngines(inventory), strict=True):
        found = client.api.volumes(filters={"label": labels}).get("Volumes") or ()
        shards = {volume["Name"]: volume["Labels"][f"{LABEL_PREFIX}.shard"] for volume in found if volume["Name"] not in planned}
        for name, identity in read_files(client, stack, list(shards), image, "identity").items():
            # A node that still runs may join again after an interrupted update, and would lose its data at its next start.
            if is_due(identity, shards[name] == "0", inventory.topology) and not client.api.containers(filters={"volume": name}):
                copy_to_volume(stack, name, image, {"identity": LEFT}, inventory.engine_address(host))


def is_due(identity: str | None, is_sentinel: bool, topology: str) -> bool:
    """Whether a volume without a node has files that a later node could take up. Pure.

    Data does not move between a cluster and other topologies, so such a volume may be the only copy.
    """
    written_by = parse_identity(identity).get("topology")
    if written_by is None:
        return is_sentinel and identity != LEFT
    return (written_by == "cluster") == (topology == "cluster")
