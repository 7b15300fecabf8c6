"""Finds the crashes and unplanned failovers of the last day, for one line of `status`."""

import logging
import time
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor

from topologies.docker.engine.stack_engines import StackEngines
from topologies.events.event import Event, Kind
from topologies.events.incident_mark import last_incident
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.plural import plural
lazy from topologies.events.location import Location
lazy from topologies.events.node_events import node_events
lazy from topologies.events.node_records import DOCKER_ERRORS, read_node_records

RECENT_SECONDS = 86400
DOCKER_SECONDS = 5
AT_ONCE = 8

log = logging.getLogger(__name__)


def recent_incidents(inventory: Inventory, answering: Collection[str]) -> list[Event]:
    """The records are read only if one of the `answering` nodes has marked an incident, and only on their hosts."""
    now = time.time()
    engines = StackEngines(inventory, DOCKER_SECONDS)
    nodes = [node for node in inventory.nodes if node.name in answering]

    def has_incident(node: NodeEntry) -> bool:
        try:
            return _is_recent(last_incident(engines.of(node), node.container), now)
        except DOCKER_ERRORS as error:
            log.info("whether %s has crashed lately is unknown: %s", node.name, error)
            return False

    with ThreadPoolExecutor(AT_ONCE) as pool:
        if not any(pool.map(has_incident, nodes)):
            return []
    hosts = {node.docker_host: inventory.engine_address(node.docker_host) for node in nodes}
    found = read_node_records(Location(inventory.stack, inventory.owner, hosts))
    events = node_events(found.records, inventory)
    return [event for event in events if event.kind in (Kind.CRASH, Kind.FAILOVER) and _is_recent(event.at, now)]


def _is_recent(at: float, now: float) -> bool:
    """A host's clock may be a little ahead. What it has noted while it was years ahead must not be recent for years."""
    return abs(now - at) <= RECENT_SECONDS


def describe_incidents(incidents: Sequence[Event], command: str) -> tuple[str, ...]:
    """One line, or none without an incident. `command` is the one that shows them. Pure."""
    crashes = sum(event.kind is Kind.CRASH for event in incidents)
    failovers = len(incidents) - crashes
    parts = []
    if crashes:
        parts.append("1 crash" if crashes == 1 else f"{crashes:,} crashes")
    if failovers:
        parts.append(plural(failovers, "unplanned failover"))
    return (f"{' and '.join(parts)} in the last 24 h; see `{command}`",) if parts else ()
