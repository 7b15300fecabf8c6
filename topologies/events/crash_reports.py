"""Finds the cause of a crash in the report that the server has written to its container's log.

A report also has the running command with its keys and values. Only the places in the server's source are taken from it.
"""

import re
from collections.abc import Sequence
from typing import Any

from topologies.util.event_record import Record

REPORT_SECONDS = 30
"""How long before its end a server may have begun the report; it tests its memory in between."""
MOST_REPORTS = 20
"""Each one is a search in the whole log, and those of a crash loop are alike."""
_LOGGED = r"^\d+:[A-Z] \d\d \w{3} \d{4} [\d:.]+ # "
_ASSERTION = re.compile(_LOGGED + r"==> ([\w./-]+:\d+) '([ -~]{1,200})' is not true", re.MULTILINE)
_PANIC = re.compile(_LOGGED + r"Guru Meditation: .*#([\w./-]+:\d+)\s*$", re.MULTILINE)
_ALLOCATION = re.compile(_LOGGED + r"Out Of Memory allocating (\d+) bytes", re.MULTILINE)
_SIGNALS_WITH_REPORT = (4, 6, 7, 8, 11)


def cause_in(log: str) -> str:
    """The cause in one line; empty if the log names none. Pure."""
    if found := _ALLOCATION.search(log):
        return f"out of memory, allocating {found[1]} bytes"
    if found := _ASSERTION.search(log):
        return f"assertion '{found[2]}' failed at {found[1]}"
    if found := _PANIC.search(log):
        return f"panic at {found[1]}"
    return ""


def find_causes(client: Any, container: str, records: Sequence[Record]) -> list[Record]:
    """Return a record of the cause for each of a node's last crashes that has none yet. Raises Docker's errors."""
    explained = {record.at for record in records if record.kind == "cause"}
    causes = []
    run_began_at = 0.0
    unexplained = []
    for record in records:
        if record.kind == "started":
            run_began_at = record.at
        elif _may_have_report(record) and record.at not in explained:
            unexplained.append((max(run_began_at, record.at - REPORT_SECONDS), record))

    for since, crash in unexplained[-MOST_REPORTS:]:
        log = client.api.logs(container, since=since, until=crash.at + 1).decode(errors="replace")
        if cause := cause_in(log):
            causes.append(Record(crash.at, "cause", crash.node, {"cause": cause}))
    return causes


def _may_have_report(record: Record) -> bool:
    return record.kind == "crashed" and (record.number("status") or 0) - 128 in _SIGNALS_WITH_REPORT
