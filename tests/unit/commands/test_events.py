"""The times that `events` takes, how it shows a timeline, and which commands are noted for it."""

import time
from datetime import datetime
from types import SimpleNamespace

import pytest
import typer

from topologies.commands import _noting
from topologies.commands._command import exit_code
from topologies.commands._events import as_json_data, as_lines
from topologies.commands._time_window import local_time, parse_window
from topologies.commands.main import load
from topologies.errors import UsageError
from topologies.events import command_notes
from topologies.events.alert_events import alert_events
from topologies.events.command_events import backup_events
from topologies.events.event import Event, Kind
from topologies.events.slow_logs import slow_events
from topologies.events.timeline import Timeline
from topologies.monitoring.alert_history import Episode
from topologies.stack import lock
from topologies.util.event_record import Record

NOW = datetime.fromisoformat("2026-10-25T08:00:00+01:00").timestamp()
"""Six hours after the end of summer time."""


@pytest.fixture(autouse=True)
def berlin(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize(
    ("since", "until", "expected"),
    [
        ("90m", "1h", ("25 06:30 CET", "25 07:00 CET")),
        ("1:00", "03:30", ("25 01:00 CEST", "25 03:30 CET")),
        ("23:50", "00:10", ("24 23:50 CEST", "25 00:10 CEST")),
        ("07:50", "08:30", ("25 07:50 CET", "25 08:30 CET")),
        ("2d", "09:00", ("23 09:00 CEST", "24 09:00 CEST")),
        ("2026-10-20 02:00", "02:30", ("20 02:00 CEST", "20 02:30 CEST")),
        ("02:10", "02:30", ("25 02:10 CET", "25 02:30 CET")),
        ("2026-10-20T02:00:15.383748382Z", "2026-10-20T03:00:01,498138595+00:00", ("20 04:00 CEST", "20 05:00 CEST")),
        ("2026-10-20T02:00Z", "2026-10-21", ("20 04:00 CEST", "21 00:00 CEST")),
    ],
)
def test_times(since, until, expected):
    window = parse_window(since, until, NOW)
    assert (local_time(window.since, "%d %H:%M %Z"), local_time(window.until, "%d %H:%M %Z")) == expected


@pytest.mark.parametrize(
    ("since", "until"), [("yesterday", None), ("25:00", None), ("", None), ("-2h", None), ("1h", "2h"), ("2030-01-01", None)]
)
def test_bad_times(since, until):
    with pytest.raises(UsageError, match="--since is "):
        parse_window(since, until, NOW)


def shown(*events, is_folded=True, **fields):
    timeline = Timeline("shop", NOW - 86400, NOW, sorted(events, key=lambda event: event.at), **fields)
    return [line.plain for line in as_lines(timeline, 80, is_folded)]


def run(at, kind, node):
    return Event(NOW + at, kind, f"{node} {'started' if kind is Kind.START else 'stopped'}", (node,))


def test_events_that_belong_together_share_a_line():
    restarts = [
        run(-900 + 100 * number + step, kind, f"node-{number}")
        for number in range(1, 5)
        for step, kind in enumerate((Kind.STOP, Kind.START))
    ]
    episodes = [Episode("Full", f"node-{number}", NOW - 3000 + number, NOW - 2950) for number in (1, 2)]
    slow = [
        [2, NOW - 1990, 20_000, ["get", "key"]],
        [1, NOW - 2000, 2_500_000, ["eval", "script"]],
        [0, NOW - 2010, 11_000, ["x.y"]],
    ]
    events = [
        Event(NOW - 900, Kind.COMMAND, "bob@laptop: up, exit 0", details={"seconds": 600}),
        *restarts,
        Event(NOW - 650, Kind.SWITCHOVER, "planned switchover", ("node-1", "node-2"), {"writes_lost": False}),
        *backup_events([Record(NOW - 200, "backup", fields={"step": step, "id": "b1"}) for step in ("create", "verify")]),
        *alert_events([*episodes, Episode("Down", "", NOW - 10, NOW, ended=False)]),
        *slow_events("node-1", slow),
        *(Event(NOW - 100 + number, Kind.COMMAND, "bob@laptop: cli GET", details={"seconds": None}) for number in range(3)),
    ]
    assert shown(*events, erased_slow_logs={"node-1": NOW - 800, "node-2": NOW - 700}) == [
        "shop: 2026-10-24 09:00 CEST to 2026-10-25 08:00 CET",
        "2026-10-25 CET",
        "07:10:01 alert Full on node-1, node-2, for 50 s",
        "07:26:38 slow EVAL on node-1, 2.5 s, and 2 more of up to 20 ms",
        "07:45:00 bob@laptop: up, exit 0",
        "07:46:40 4 nodes restarted; 1 planned switchover, no writes lost",
        "07:56:40 scheduled backup b1 ok, verified",
        "07:58:20 bob@laptop: cli GET (3 times in 2 s)",
        "07:59:50 alert Down, still firing",
        "note: restarts have erased the slow log of 2 nodes up to 10-25 07:48:20",
    ]
    assert len(shown(*events, is_folded=False)) == len(events) + 2
    assert len(as_json_data(Timeline("shop", 1, NOW, events))["events"]) == len(events)


def test_text_from_others_stays_on_its_line_and_stays_text():
    lines = shown(Event(NOW, Kind.CRASH, "\x1b[2J[red]a\n08:00:01 b\r"), unread=["host c\x07"])
    assert lines[2:] == [r"08:00:00 \x1b[2J[red]a 08:00:01 b", r"not read: host c\x07"]


def test_the_tables_of_noted_commands_name_commands_and_parameters_that_exist():
    for words in (*_noting.WITHOUT_LOCK, *_noting.SHOWN_ARGUMENTS):
        name, _, inner = words.partition(" ")
        command = load(name).commands[inner] if inner else load(name)
        assert _noting.command_of(SimpleNamespace(command=command)) == words
        assert set(_noting.SHOWN_ARGUMENTS.get(words, ())) <= {parameter.name for parameter in command.params}


@pytest.mark.parametrize(
    ("arguments", "task", "noted"),
    [([], lock.UPDATE, ["test-events", 10]), (["--accept-loss"], lock.REPAIR, ["test-events --accept-loss", 10]),
     (["--dry-run"], lock.UPDATE, []), ([], lock.DIGEST, [])],
)  # fmt: skip
def test_a_command_is_noted_once_if_it_takes_a_lock(monkeypatch, arguments, task, noted):
    calls = []

    def new_note(command, _locate, **_options):
        calls.append(command)
        return SimpleNamespace(begin=lambda _removes: None, end=calls.append)

    def main(dry_run: bool = typer.Option(False, "--dry-run"), accept_loss: bool = typer.Option(False, "--accept-loss")):  # noqa: ARG001
        for _ in range(2):
            with lock.Locks("shop", stack=SimpleNamespace(name="shop")).hold(task):
                pass
        return 10

    monkeypatch.setattr(command_notes, "CommandNote", new_note)
    monkeypatch.setenv(command_notes.VARIABLE, "")
    with _noting.noting_locks():
        _noting.note_end(exit_code(main, arguments))
    assert calls == noted
