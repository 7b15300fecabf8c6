"""Lets replicas that lack keys copy their primary again. Pure.

No command asks for a full sync. A replica gets one after it has been a primary for an instant, because that changes its
replication id.
"""

import math

from topologies.health.observing.observation import Observation
from topologies.operations.converge.actions import Action
from topologies.servers.incomplete_mark import without_mark
from topologies.servers.node_connections import IDENTITY_PARAMETER
from topologies.servers.replies import Replication
from topologies.util.plural import plural


def full_sync_commands(link: Replication) -> tuple[tuple[str | int, ...], ...]:
    """For a replica outside a cluster. In a transaction, no client sees it as a primary."""
    follow = ("REPLICAOF", link.primary_address or "", link.primary_port or 0)
    return ("MULTI",), ("REPLICAOF", "NO", "ONE"), follow, ("EXEC",)


def copy_again(observation: Observation) -> list[Action]:
    """Each is sent once, because a replica that loses keys again would copy its primary for ever.

    A replica of a cluster becomes a blank node, which the next decisions return to its shard.
    """
    actions = []
    for node in observation.nodes:
        if node.missing_keys and node.replication:
            commands = (("CLUSTER", "RESET", "SOFT"),) if node.cluster else full_sync_commands(node.replication)
            unmark = ("CONFIG", "SET", IDENTITY_PARAMETER, without_mark(node.title))
            text = f"{node.name} lacks {plural(node.missing_keys, 'key')}, and copies its primary again"
            actions.append(Action(node.name, (*commands, unmark), text, again_after_seconds=math.inf))
    return actions
