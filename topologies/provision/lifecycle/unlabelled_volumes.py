"""Volumes that have the names of a stack's nodes, but not its labels.

Docker creates one when a container starts after its volume was removed. `up` uses it, but only labelled volumes are ever deleted.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Any

import docker

from topologies.docker.engine.labelled_stacks import OWNER
from topologies.errors import CheckFailed
from topologies.remedies import Remedy


def unlabelled_volumes(client: docker.DockerClient, stack: str) -> list[str]:
    of_a_node = re.compile(rf"redis-{re.escape(stack)}-(node|sentinel)(-\d+)+-data")
    found = client.api.volumes(filters={"name": f"redis-{stack}-"}).get("Volumes") or ()
    return sorted(
        volume["Name"] for volume in found if of_a_node.fullmatch(volume["Name"]) and OWNER not in (volume.get("Labels") or {})
    )


def require_none_left(engines: Sequence[Any], stacks: Iterable[str]) -> None:
    """Raise CheckFailed if such volumes have outlived the deletion of these stacks' data."""
    commands = [
        Remedy.DELETE_VOLUMES(client.api.address, *names)
        for stack in stacks
        for client in engines
        if (names := unlabelled_volumes(client, stack))
    ]
    if commands:
        raise CheckFailed(
            "the stack is down, but volumes of its nodes were not deleted, because they lack its labels. The next `up` would "
            "use their data again",
            *commands,
        )
