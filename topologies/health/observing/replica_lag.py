"""Measures how far replicas are behind. Servers keep no history of their offsets, so this watches until each has caught up."""

import time
from dataclasses import replace

from topologies.health.observing.observation import Observation, lag_bytes, lag_limit
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.offset_history import OffsetHistory
from topologies.servers.replies import role
from topologies.stack.inventory import Inventory

POLL_SECONDS = 0.02
ANSWER_SECONDS = 5


def with_lags(fleet: Fleet, observation: Observation, inventory: Inventory) -> Observation:
    """Set `lag_seconds` of the replicas that lacked something of their primary. It takes the lag limit at most."""
    histories: dict[str, OffsetHistory] = {}
    for node in observation.nodes:
        link = node.replication
        if link is None or not link.link_up or link.is_standby:
            continue
        if lacking_bytes := lag_bytes(observation, inventory, node.name):
            histories[node.name] = OffsetHistory()
            histories[node.name].note(link.offset + lacking_bytes, time.monotonic())
    if not histories:
        return observation

    limit = lag_limit(inventory.declared)
    answers = fleet.each(lambda link: _watch(link, histories[link.node.name], limit), histories, limit + ANSWER_SECONDS)
    lags = {name: answer for name, answer in answers.items() if isinstance(answer, float)}
    return replace(observation, nodes=tuple(replace(node, lag_seconds=lags.get(node.name)) for node in observation.nodes))


def _watch(replica: Link, history: OffsetHistory, limit: float) -> float | None:
    """The lag once it is 0 or above the limit; None if the replica has stopped following, which is a problem of its own."""
    while True:
        asked_at = time.monotonic()
        state = role(replica.ask("ROLE"))
        if not state.link_up:
            return None
        lag = history.lag_seconds(state.offset, asked_at)
        if lag == 0 or lag > limit:
            return lag
        time.sleep(POLL_SECONDS)
