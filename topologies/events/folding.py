"""Puts events that belong together on one line, so that the story of a night fits on a screen. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from topologies.events.event import Event, Kind
from topologies.events.slow_logs import duration
from topologies.spec.durations import words_of
from topologies.util.plural import plural

MOST_NAMED = 3
TOGETHER_SECONDS = 60
"""Events of several nodes that are this close have one cause."""
SLOW_COMMANDS_SECONDS = 300


def fold(events: Sequence[Event]) -> list[Event]:
    """`events` are in order of time, and so is the result."""
    folded = _fold_alerts(_fold_verifications(_fold_restarts(events)))
    return list(_fold_repeats(_fold_slow_commands(folded)))


def named(nodes: Sequence[str], most: int = MOST_NAMED) -> str:
    names = sorted(set(nodes), key=lambda name: (len(name), name))
    return ", ".join(names) if len(names) <= most else f"{len(names)} nodes"


def _fold_restarts(events: Sequence[Event]) -> list[Event]:
    """Fold the orderly stops, starts and switchovers during one command, and else the stops and starts in a row."""
    commands = [event for event in events if event.kind is Kind.COMMAND and event.details["seconds"] is not None]
    groups: list[list[Event]] = []
    by_command: dict[float, list[Event]] = {}
    in_a_row: list[Event] = []
    for event in events:
        command_at = next((other.at for other in commands if 0 <= event.at - other.at <= other.details["seconds"]), None)
        is_routine = event.kind in (Kind.START, Kind.STOP) and "cause" not in event.details
        is_clean_switchover = event.kind is Kind.SWITCHOVER and event.details["writes_lost"] is False
        if command_at is not None and (is_routine or is_clean_switchover):
            group = by_command.setdefault(command_at, [])
        elif is_routine:
            if in_a_row and event.at - in_a_row[-1].at > TOGETHER_SECONDS:
                in_a_row = []
            group = in_a_row
        else:
            group = []
            if event.kind is not Kind.SLOW_COMMAND:
                in_a_row = []
        if not group:
            groups.append(group)
        group.append(event)
    return [group[0] if len(group) == 1 else _restarts(group) for group in groups]


def _restarts(group: Sequence[Event]) -> Event:
    outcomes: dict[str, str] = {}
    for event in group:
        node = event.nodes[0]
        if event.kind is Kind.STOP:
            outcomes[node] = "stopped"
        elif event.kind is Kind.START:
            outcomes[node] = "restarted" if node in outcomes else "started"
    parts = []
    for outcome in dict.fromkeys(outcomes.values()):
        parts.append(f"{named([node for node in outcomes if outcomes[node] == outcome])} {outcome}")
    if switchovers := sum(event.kind is Kind.SWITCHOVER for event in group):
        parts.append(f"{plural(switchovers, 'planned switchover')}, no writes lost")
    return replace(group[0], text="; ".join(parts))


def _fold_verifications(events: Sequence[Event]) -> list[Event]:
    """A verification that has passed is a word on the line of its backup."""
    passed = [event for event in events if event.kind is Kind.BACKUP and event.details["result"] == "ok"]
    made = {event.details["backup"] for event in passed if event.details["step"] == "create"}
    verified = made & {event.details["backup"] for event in passed if event.details["step"] == "verify"}
    folded = []
    for event in events:
        if event.kind is not Kind.BACKUP or event.details["result"] != "ok" or event.details["backup"] not in verified:
            folded.append(event)
        elif event.details["step"] == "create":
            folded.append(replace(event, text=f"{event.text}, verified"))
    return folded


def _fold_alerts(events: Sequence[Event]) -> list[Event]:
    """An alert says for how long it has fired, and names all nodes on which it has begun together."""
    groups: list[list[Event]] = []
    latest: dict[str, list[Event]] = {}
    for event in events:
        if event.kind is Kind.ALERT_END:  # The timeline has a beginning for each end.
            continue
        group = latest.get(event.details["alert"]) if event.kind is Kind.ALERT else None
        if group and event.at - group[0].at <= TOGETHER_SECONDS:
            group.append(event)
            continue
        groups.append([event])
        if event.kind is Kind.ALERT:
            latest[event.details["alert"]] = groups[-1]
    return [_alert(group) if group[0].kind is Kind.ALERT else group[0] for group in groups]


def _alert(group: Sequence[Event]) -> Event:
    first = group[0]
    subjects = [event.details["subject"] for event in group if event.details["subject"]]
    where = named(subjects) if first.nodes else ", ".join(dict.fromkeys(subjects))
    parts = [f"alert {first.details['alert']} on {where}" if where else f"alert {first.details['alert']}"]
    if first.details.get("began_earlier"):
        parts.append("from before")
    if any(event.details["seconds"] is None for event in group):
        parts.append("still firing")
    else:
        parts.append(f"for {words_of(max(event.at + event.details['seconds'] for event in group) - first.at)}")
    return replace(first, text=", ".join(parts))


def _fold_slow_commands(events: Sequence[Event]) -> list[Event]:
    """The slowest of those within a few minutes stands for them, at its own time."""
    groups: list[list[Event]] = []
    latest: list[Event] = []
    for event in events:
        if event.kind is not Kind.SLOW_COMMAND:
            groups.append([event])
        elif latest and event.at - latest[0].at <= SLOW_COMMANDS_SECONDS:
            latest.append(event)
        else:
            latest = [event]
            groups.append(latest)
    folded = [group[0] if len(group) == 1 else _slowest(group) for group in groups]
    return sorted(folded, key=lambda event: event.at)


def _slowest(group: Sequence[Event]) -> Event:
    slowest, second, *_ = sorted(group, key=lambda event: event.details["seconds"], reverse=True)
    return replace(slowest, text=f"{slowest.text}, and {len(group) - 1} more of up to {duration(second.details['seconds'])}")


def _fold_repeats(events: Sequence[Event]) -> Iterator[Event]:
    for _, same in groupby(events, key=lambda event: event.text):
        first, *repeats = same
        if repeats:
            yield replace(first, text=f"{first.text} ({len(repeats) + 1} times in {words_of(repeats[-1].at - first.at)})")
        else:
            yield first
