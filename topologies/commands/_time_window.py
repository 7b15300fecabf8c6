"""The options --since and --until of `events` and `logs`."""

import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, time, timedelta
from typing import Annotated

import typer

from topologies.errors import UsageError
lazy from topologies.spec.durations import parse_duration

FORMS = "a duration such as 2h, a clock time such as 02:10, or a date such as 2026-01-31T02:10"
SinceOption = Annotated[
    str | None,
    typer.Option(
        metavar="TIME", help="From then on: 2h (ago), 02:10 or ISO 8601; local time without a zone.", show_default=False
    ),
]
UntilOption = Annotated[str | None, typer.Option(metavar="TIME", help="Up to then; default: now.", show_default=False)]
_CLOCK = re.compile(r"([0-9]{1,2}):([0-9]{2})(?::([0-9]{2}))?")


@dataclass(frozen=True)
class TimeWindow:
    """Unix times; None where the option was left out."""

    since: float | None
    until: float | None


def parse_window(since: str | None, until: str | None, now: float) -> TimeWindow:
    """Raises UsageError.

    A clock time is the last one that has passed. But if --since is a clock time or a date, --until is the next one after it.
    """
    first = None if since is None else _moment("--since", since, now)
    follows = first if since is not None and parse_duration(since) is None else None
    last = None if until is None else _moment("--until", until, now, follows)
    if first is not None and first > (now if last is None else last):
        end = "now" if last is None else f"--until, {local_time(last)}"
        raise UsageError(f"--since is {local_time(first)}, which is later than {end}")
    return TimeWindow(first, last)


def _moment(option: str, text: str, now: float, follows: float | None = None) -> float:
    with suppress(ValueError, OverflowError, OSError):
        if (seconds := parse_duration(text)) is not None:
            return max(1.0, now - float(seconds))
        if clock := _CLOCK.fullmatch(text.strip()):
            return _clock_time(time(int(clock[1]), int(clock[2]), int(clock[3] or 0)), now, follows)
        moment = max(1.0, datetime.fromisoformat(text.strip()).timestamp())
        local_time(moment)  # raises for a year that this machine cannot show
        return moment
    raise UsageError(f"{option} is {text!r}; write {FORMS}")


def _clock_time(clock: time, now: float, follows: float | None) -> float:
    day = datetime.fromtimestamp(now if follows is None else follows).astimezone().date()
    clocks = (clock, clock.replace(fold=1))  # When summer time ends, a clock shows one hour twice.
    moments = [datetime.combine(day + timedelta(days=days), shown).timestamp() for days in (-1, 0, 1) for shown in clocks]
    if follows is None:
        return max(moment for moment in moments if moment <= now)
    return min(moment for moment in moments if moment >= follows)


def local_time(moment: float, form: str = "%Y-%m-%d %H:%M:%S %Z") -> str:
    return datetime.fromtimestamp(moment).astimezone().strftime(form)
