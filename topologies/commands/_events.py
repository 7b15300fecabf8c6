"""Renders a timeline for `events`, as text and as JSON."""

import textwrap
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from rich.text import Text

from topologies.commands._escapes import printable
from topologies.commands._time_window import local_time
from topologies.events.event import Kind
from topologies.events.folding import fold, named
from topologies.events.timeline import Timeline

STYLES = {Kind.CRASH: "red", Kind.FAILOVER: "red", Kind.ALERT: "yellow", Kind.SLOW_COMMAND: "yellow"}
CLOCK = "%H:%M:%S"
DAY = "%Y-%m-%d %Z"
MINUTE = "%Y-%m-%d %H:%M"


def as_lines(timeline: Timeline, width: int | None, is_folded: bool) -> Iterator[Text]:
    """A line that is longer than `width` goes on below its time. A new day or time zone gets a heading."""
    since = local_time(timeline.since, f"{MINUTE} %Z")
    until = local_time(timeline.until, f"{MINUTE} %Z")
    yield _line(f"{timeline.stack}: {since} to {until}", "bold", width)
    day = local_time(timeline.since, DAY)
    for event in fold(timeline.events) if is_folded else timeline.events:
        if local_time(event.at, DAY) != day:
            day = local_time(event.at, DAY)
            yield Text(day, style="bold")
        yield _line(f"{local_time(event.at, CLOCK)} {event.text}", STYLES.get(event.kind, ""), width)
    if not timeline.events:
        yield Text("no events")
    if erased := timeline.erased_slow_logs:
        yield _line(f"note: restarts have erased the slow log of {_up_to(erased)}", "dim", width)
    if cut := timeline.cut_slow_logs:
        yield _line(f"note: the slow log was full or reset, and lacks {_up_to(cut)}", "dim", width)
    for source in timeline.unread:
        yield _line(f"not read: {source}", "red", width)


def _up_to(moments: Mapping[str, float]) -> str:
    return f"{named(list(moments), most=1)} up to {local_time(max(moments.values()), '%m-%d %H:%M:%S')}"


def _line(text: str, style: str, width: int | None) -> Text:
    """Text from users and servers can neither control the terminal nor pass for a line of its own."""
    shown = " ".join(printable(text).split())
    if width:
        indent = " " * len("00:00:00 ")
        shown = textwrap.fill(shown, width, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
    return Text(shown, style=style)


def as_json_data(timeline: Timeline) -> dict[str, Any]:
    return {
        "stack": timeline.stack,
        "since": _iso(timeline.since),
        "until": _iso(timeline.until),
        "events": [
            {"at": _iso(event.at), "kind": event.kind, "text": event.text, "nodes": event.nodes, **event.details}
            for event in timeline.events
        ],
        "erased_slow_logs": [{"node": node, "until": _iso(at)} for node, at in timeline.erased_slow_logs.items()],
        "cut_slow_logs": [{"node": node, "until": _iso(at)} for node, at in timeline.cut_slow_logs.items()],
        "unread": list(timeline.unread),
    }


def _iso(moment: float) -> str:
    return datetime.fromtimestamp(moment).astimezone().isoformat(timespec="milliseconds")
