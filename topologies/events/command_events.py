"""Turns the records of commands and of the backup agent into events. Pure."""

from collections.abc import Iterator, Sequence
from typing import Any

from topologies.errors import ExitCode
from topologies.events.event import Event, Kind
from topologies.util.event_record import Record

_JUDGED = ("backup create", "backup verify", "backup rehearse", "restore", "drill run")
"""Commands whose exit code is a result."""
_RESULTS: dict[int, str] = {ExitCode.OK: "ok", ExitCode.UNKNOWN: "unknown", ExitCode.INTERRUPTED: "interrupted"}


def command_events(records: Sequence[Record]) -> list[Event]:
    """One event for each command, at its beginning. Several nodes have its records, and that of its end has everything."""
    commands: dict[str, Record] = {}
    for record in records:
        if record.kind == "command" and (record.text("id") not in commands or "exit_code" in record.fields):
            commands[record.text("id")] = record
    return [_event(record) for record in commands.values()]


def _event(record: Record) -> Event:
    command = record.text("command")
    names = ("user", "machine", "command", "exit_code", "seconds", "git_commit", "has_uncommitted_edits")
    details: dict[str, Any] = {name: record.fields.get(name) for name in names}
    details["changes"] = record.fields.get("changes") or []
    details["result"] = _result(command, details["exit_code"])

    parts = [f"{record.text('user')}@{record.text('machine')}: {command}"]
    if details["result"]:
        parts.append(details["result"])
    if details["exit_code"] is not None:
        parts.append(f"exit {details['exit_code']}")
    elif record.fields.get("has_end"):
        parts.append("still running or killed")
    if commit := record.text("git_commit"):
        parts.append(f"git {commit[:7]}{'+edits' if details['has_uncommitted_edits'] else ''}")
    changes = [f"{change['field']} {change['old']} -> {change['new']}" for change in details["changes"]]
    if more := record.number("more_changes"):
        changes.append(f"{more} more")
    text = ", ".join(parts)
    return Event(record.at, Kind.COMMAND, f"{text}: {', '.join(changes)}" if changes else text, details=details)


def _result(command: str, exit_code: int | None) -> str | None:
    if exit_code is None or not command.startswith(_JUDGED):
        return None
    if command.startswith("drill") and exit_code == ExitCode.MISSED:
        return "objective missed"
    return _RESULTS.get(exit_code, "failed")


def backup_events(records: Sequence[Record]) -> Iterator[Event]:
    """What the agent has done by its schedule (topologies/backup/agent/event_notes.py). Several volumes may have a record."""
    distinct = {record.line: record for record in records if record.kind == "backup"}
    for record in distinct.values():
        step, backup, error = record.text("step"), record.text("id"), record.text("error")
        subject = {"create": "backup", "verify": "verification of backup"}.get(step, step)
        words = ("scheduled", subject, backup, f"failed: {error}" if error else "ok")
        details = {"step": step, "backup": backup or None, "result": "failed" if error else "ok", "error": error or None}
        yield Event(record.at, Kind.BACKUP, " ".join(filter(None, words)), details=details)
