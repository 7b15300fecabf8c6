"""Turns the episodes of alerts into events. Pure."""

from collections.abc import Iterable, Iterator

from topologies.events.event import Event, Kind
from topologies.monitoring.alert_history import Episode


def alert_events(episodes: Iterable[Episode]) -> Iterator[Event]:
    for episode in episodes:
        name = f"alert {episode.alert} on {episode.subject}" if episode.subject else f"alert {episode.alert}"
        nodes = (episode.subject,) if episode.subject and " " not in episode.subject else ()
        seconds = round(episode.last_seen - episode.began) + 1 if episode.ended else None
        details = {"alert": episode.alert, "subject": episode.subject or None, "seconds": seconds}
        yield Event(episode.began, Kind.ALERT, f"{name} began", nodes, details)
        if episode.ended:
            yield Event(episode.last_seen + 1, Kind.ALERT_END, f"{name} ended", nodes, details)
