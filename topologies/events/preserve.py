"""Copies to the nodes' volumes what only containers know, before an update may remove those: causes of crashes, and alerts."""

import time
from contextlib import closing

from topologies.docker.engine.docker_client import docker_client
from topologies.events.crash_reports import find_causes
from topologies.events.event_files import append, find_nodes, read_node
from topologies.events.incident_mark import last_incident
from topologies.events.location import Location
from topologies.events.node_records import DOCKER_SECONDS, read_node_records
from topologies.monitoring.alert_history import as_record, read_episodes, saved_episodes
from topologies.util.event_record import Record
lazy from topologies.monitoring.notifications import Notifications


def preserve_causes(location: Location, address: str) -> None:
    """Copy the causes of crashes from the logs on one Docker host. Raises a ToolkitError, or Docker's errors."""
    with closing(docker_client(address, DOCKER_SECONDS)) as client:
        for node in find_nodes(client, location):
            if not node.container or not last_incident(client, node.container):
                continue
            if causes := find_causes(client, node.container, read_node(client, location.stack, node)):
                append(client, location.stack, node, [("causes", cause) for cause in causes], engine=None)


def unsaved_alerts(location: Location) -> Record | None:
    """A record of the alerts that the nodes do not have yet. Raises a ToolkitError, or Docker's errors."""
    if location.spec is None or location.spec.monitoring is None:
        return None
    now = time.time()
    episodes = read_episodes(Notifications(location.stack).ask_prometheus, location.stack, now)
    if not episodes:
        return None
    saved = set(saved_episodes(read_node_records(location).records))
    new = [episode for episode in episodes if episode not in saved]
    return as_record(new, now) if new else None
