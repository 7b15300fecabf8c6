"""Finds out when a stack's alerts have fired, from the series `ALERTS` that Prometheus writes."""

import json
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any
from urllib.parse import urlencode

from topologies.util.event_record import Record

DAY_SECONDS = 86400
KEPT_SECONDS = 31 * DAY_SECONDS
"""Prometheus's retention."""
EVALUATION_SECONDS = 15
GAP_SECONDS = 2.5 * EVALUATION_SECONDS
"""An alert without a sample for this long has ended."""
SUBJECT_LABELS = (("problem", "problem "), ("node", ""), ("docker_host", "host "), ("shard", "shard "))
"""The first of these that an alert has says what it is about."""
MOST_SAVED = 400
"""Episodes in one record, which has to fit into an argument of a process."""
REPORT_SECONDS = 3600
"""On several hosts, monitoring reports to the nodes at least this often."""
LATE_REPORT_SECONDS = 300

Ask = Callable[[str], str]
"""Sends a path to Prometheus and returns the answer. Raises Unreachable."""


@dataclass(frozen=True)
class Episode:
    """An alert from its first sample to its last. It has not `ended` if it was still firing when it was read."""

    alert: str
    subject: str
    began: float
    last_seen: float
    ended: bool = True


def read_episodes(ask: Ask, stack: str, now: float, since: float = 0.0) -> list[Episode]:
    """Ask one day at a time, and only for days with an alert: one that fires for a month has millions of samples."""
    firing = f'ALERTS{{stack="{stack}",alertstate="firing"}}'
    days = max(1, math.ceil(min(now - since + GAP_SECONDS, KEPT_SECONDS) / DAY_SECONDS))
    first_end = now - (days - 1) * DAY_SECONDS
    counts = _query(ask, "query_range", query=f"count(count_over_time({firing}[1d]))", start=first_end, end=now, step=DAY_SECONDS)
    pieces: list[Episode] = []
    for day_end in (float(sample[0]) for series in counts for sample in series["values"]):
        for series in _query(ask, "query", query=f"{firing}[1d]", time=day_end):
            alert, subject = series["metric"]["alertname"], _subject(series["metric"])
            pieces += joined(Episode(alert, subject, float(at), float(at)) for at, _ in series["values"])
    return [replace(episode, ended=now - episode.last_seen > GAP_SECONDS) for episode in joined(pieces)]


def _query(ask: Ask, method: str, **parameters: Any) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(ask(f"/api/v1/{method}?{urlencode(parameters)}"))["data"]["result"]
    return found


def _subject(labels: Mapping[str, str]) -> str:
    return next((f"{prefix}{labels[name]}" for name, prefix in SUBJECT_LABELS if labels.get(name)), "")


def joined(pieces: Iterable[Episode]) -> list[Episode]:
    """Join the pieces of an alert that overlap or follow each other without a gap. Pure."""
    episodes: list[Episode] = []
    for piece in sorted(pieces, key=lambda piece: (piece.alert, piece.subject, piece.began)):
        last = episodes[-1] if episodes else None
        if last and (last.alert, last.subject) == (piece.alert, piece.subject) and piece.began - last.last_seen <= GAP_SECONDS:
            later = max(last, piece, key=lambda episode: (episode.last_seen, episode.ended))
            episodes[-1] = replace(later, began=last.began)
        else:
            episodes.append(piece)
    return episodes


def saved_episodes(records: Sequence[Record]) -> list[Episode]:
    """Those that commands or monitoring have copied to the nodes."""
    return [Episode(**fields) for record in records if record.kind == "alerts" for fields in record.fields["episodes"]]


def as_record(episodes: Sequence[Episode], now: float) -> Record:
    newest = sorted(episodes, key=lambda episode: episode.began)[-MOST_SAVED:]
    return Record(now, "alerts", fields={"episodes": [asdict(episode) for episode in newest]})


def as_report(episodes: Sequence[Episode], now: float) -> Record:
    """A record from monitoring itself. It has all alerts that fire, and those that have ended since the last report."""
    record = as_record(episodes, now)
    return replace(record, fields={**record.fields, "is_report": True})


def firing_by_report(records: Sequence[Record], now: float) -> list[Episode] | None:
    """The alerts that fire by the last report of monitoring; None if it has stopped reporting. Pure."""
    reports = [record for record in records if record.kind == "alerts" and record.fields.get("is_report")]
    recent = [report for report in reports if abs(now - report.at) <= REPORT_SECONDS + LATE_REPORT_SECONDS]
    if not recent:
        return None
    last = max(recent, key=lambda report: report.at)
    return [replace(episode, last_seen=max(now, episode.last_seen)) for episode in saved_episodes([last]) if not episode.ended]
