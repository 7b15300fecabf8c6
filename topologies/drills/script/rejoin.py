"""How nodes return to a topology without shards: what speeds that up, and when it is complete."""

import logging
from collections.abc import Collection

from topologies.health.observing.observation import PLACEHOLDER, Observation, observe_fleet
from topologies.operations.converge.actions import Action, act
from topologies.operations.converge.replication import watched_primary
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory
from topologies.util.waiting import Deadline

START_SECONDS = 1.0
POLL_SECONDS = 0.02

log = logging.getLogger(__name__)


def demote_replaced_primaries(access: Access, returning: set[str], known_primary: str | None) -> None:
    """Make returning primaries replicas of the node that the sentinels name, or without sentinels of `known_primary`."""
    inventory = access.inventory
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, inventory)
        name = watched_primary(observation, inventory) if inventory.sentinels else known_primary
        if name is None:
            return
        commands = (("REPLICAOF", inventory.node(name).address, inventory.node(name).port), ("CONFIG", "REWRITE"))
        stale = [Action(other, commands, None) for other in returning - {name} if observation.of(other).is_primary]
        for refusal in act(fleet, stale, access.credentials):
            log.warning("%s", refusal)


def reconnect(access: Access, started: set[str]) -> None:
    """Speed up the reconnection of restarted nodes. A node that is slow to answer reconnects by itself later."""
    deadline = Deadline("the servers that were started", START_SECONDS, POLL_SECONDS)
    with Fleet(access) as fleet:
        while True:
            observation = observe_fleet(fleet, access.inventory)
            if all(observation.of(name).reachable for name in started) or not deadline.pause():
                break
        for refusal in act(fleet, reconnections(observation, access.inventory, started), access.credentials):
            log.warning("%s", refusal)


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
