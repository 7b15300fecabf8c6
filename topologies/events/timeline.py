"""Gathers the events of a stack from all their sources. A source that cannot be read is named, and hides no other."""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field, replace

from topologies.backup.docker_objects import home_volume
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.volumes.node_volumes import has_volume
from topologies.errors import ToolkitError, Unreachable
from topologies.events.alert_events import alert_events
from topologies.events.command_events import backup_events, command_events
from topologies.events.event import Event, Kind
from topologies.events.event_files import read_volume
from topologies.events.location import Location
from topologies.events.node_events import node_events
from topologies.events.node_records import DOCKER_ERRORS, DOCKER_SECONDS, NodeRecords, read_node_records
from topologies.events.slow_logs import SlowLogs, read_slow_logs
from topologies.monitoring.alert_history import Episode, firing_by_report, joined, read_episodes, saved_episodes
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access
from topologies.util.event_record import Record
lazy from topologies.monitoring.notifications import Notifications


@dataclass(frozen=True)
class Timeline:
    """The events from `since` to `until`, in order of time.

    `unread` says what could not be read. By node, `erased_slow_logs` has the end of the last run whose slow log is gone, and
    `cut_slow_logs` the oldest entry of a log that has dropped earlier ones.
    """

    stack: str
    since: float
    until: float
    events: Sequence[Event]
    unread: Sequence[str] = ()
    erased_slow_logs: dict[str, float] = field(default_factory=dict)
    cut_slow_logs: dict[str, float] = field(default_factory=dict)


def gather_timeline(location: Location, access: Callable[[], Access], since: float, until: float | None) -> Timeline:
    """`access` is called only if a server runs. Raises Unreachable if the stack has no volume that could have events."""
    with ThreadPoolExecutor(2) as pool:
        reading_alerts = pool.submit(_live_episodes, location, since)
        reading_backups = pool.submit(_backup_records, location)
        nodes = read_node_records(location)
        slow_logs = _slow_logs(nodes, access if location.inventory else None)
    if not (nodes.nodes or nodes.unread):
        raise Unreachable(f"stack {location.stack} has no nodes and no data, so there are no events")
    live, unread_alerts = reading_alerts.result()
    backups, unread_backups = reading_backups.result()
    if unread_alerts and (firing := firing_by_report(nodes.records, time.time())) is not None:
        live = firing
        unread_alerts = []

    of_nodes = node_events(nodes.records, location.inventory)
    of_backups = backup_events([*backups, *nodes.records])
    episodes = _episodes(saved_episodes(nodes.records), live)
    events = [*command_events(nodes.records), *of_nodes, *of_backups, *slow_logs.events, *alert_events(episodes)]
    if until is None:  # The clock of a Docker host may be ahead of this one.
        until = max([time.time(), *(event.at for event in events)])
    chosen = [*_already_firing(episodes, since), *(event for event in events if since <= event.at <= until)]
    data_nodes = [node.name for node in nodes.nodes if not node.is_sentinel]
    return Timeline(
        location.stack,
        since,
        until,
        events=sorted(chosen, key=lambda event: event.at),
        unread=(*nodes.unread, *slow_logs.unread, *unread_alerts, *unread_backups),
        erased_slow_logs=erased_slow_logs(of_nodes, data_nodes, since, until),
        cut_slow_logs={node: at for node, at in slow_logs.begins_at.items() if at > since},
    )


def _slow_logs(nodes: NodeRecords, access: Callable[[], Access] | None) -> SlowLogs:
    running = [node.name for node in nodes.nodes if node.has_server]
    if not running or access is None:
        return SlowLogs()
    try:
        return read_slow_logs(access(), running)
    except ToolkitError as error:
        return SlowLogs(unread=[f"the slow logs: {error!s}"])


def _live_episodes(location: Location, since: float) -> tuple[list[Episode], list[str]]:
    if location.spec is None or location.spec.monitoring is None:
        return [], []
    try:
        monitoring = Notifications(location.stack)
        monitoring.state()  # raises if this machine's container watches only other stacks
        return read_episodes(monitoring.ask_prometheus, location.stack, time.time(), since), []
    except DOCKER_ERRORS as error:
        return [], [f"the latest alerts: {error!s}"]


def _episodes(saved: Sequence[Episode], live: Sequence[Episode]) -> list[Episode]:
    """Only Prometheus can tell that an alert still fires. One that was saved as firing has ended with its monitoring."""
    still_firing = {(episode.alert, episode.subject, episode.last_seen) for episode in live if not episode.ended}
    return [
        replace(episode, ended=(episode.alert, episode.subject, episode.last_seen) not in still_firing)
        for episode in joined([*saved, *live])
    ]


def _already_firing(episodes: Sequence[Episode], since: float) -> list[Event]:
    """Alerts that began earlier are part of what happened in this time."""
    older = [replace(episode, began=since) for episode in episodes if episode.began < since <= episode.last_seen]
    return [
        replace(event, text=event.text.replace(" began", " was firing"), details={**event.details, "began_earlier": True})
        for event in alert_events(older)
        if event.kind is Kind.ALERT
    ]


def _backup_records(location: Location) -> tuple[list[Record], list[str]]:
    """The records on the agent's own volume. On several hosts, the nodes have them too."""
    spec = location.spec
    is_needed = spec is not None and spec.backup.schedule is not None and not spec.hosts
    try:
        with closing(docker_client(LOCAL_HOST, DOCKER_SECONDS)) as client:
            if has_volume(client, home_volume(location.stack)):
                return read_volume(client, location.stack, home_volume(location.stack)), []
        reason = "their agent does not run on this machine's Docker engine"
    except DOCKER_ERRORS as error:
        reason = str(error)
    return [], [f"the scheduled backups: {reason}"] if is_needed else []


def erased_slow_logs(events: Sequence[Event], nodes: Sequence[str], since: float, until: float) -> dict[str, float]:
    """By node, the end of its last run that has overlapped this time. A slow log lives in the server's memory. Pure."""
    erased = {}
    started_at: dict[str, float] = {}
    for event in sorted(events, key=lambda event: event.at):
        node = event.nodes[0]
        if event.kind is Kind.START:
            started_at[node] = event.at
        elif event.kind in (Kind.STOP, Kind.CRASH) and node in nodes and event.at >= since and started_at.get(node, 0) <= until:
            erased[node] = event.at
    return erased
