"""How nodes return to a topology without shards: what speeds that up, and when it is complete. Pure."""

from collections.abc import Collection

from topologies.health.observing.observation import PLACEHOLDER, Observation
from topologies.operations.converge.actions import Action
from topologies.stack.inventory import Inventory


def reconnections(observation: Observation, inventory: Inventory, names: Collection[str]) -> list[Action]:
    """Let those of the nodes connect at once that follow a working primary and have no link.

    A replica that has just started waits a second before it connects, but it connects at once to a new primary.
    """
    actions = []
    for name in names:
        link = observation.of(name).replication
        followed = inventory.at(link.primary_address or "") if link else None
        if link is None or followed is None or link.link_up or link.sync_in_progress or observation.of(name).loading:
            continue
        if (primary := observation.of(followed.name)).is_primary and not primary.unconfirmed:
            actions.append(Action(name, (("REPLICAOF", *PLACEHOLDER), ("REPLICAOF", followed.address, followed.port)), None))
    return actions


def unanswered_ping(observation: Observation) -> str | None:
    """A sentinel counts a replica as alive while it is still connecting to it, but would not promote it."""
    for state in observation.nodes:
        for replica in state.sentinel.replicas if state.sentinel else ():
            if replica.number("last-ping-sent"):
                return f"{state.name} awaits an answer of {replica.address}"
    return None
