"""The report of a rehearsed restore: a web page and a JUnit file, as those of a drill."""

import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from topologies.backup.rehearsal_result import CHECKS, METHODS
from topologies.backup.restore.digest_check import not_compared
from topologies.backup.restore.rehearsal import RehearsalFailed
from topologies.backup.stored_data import utc_time
from topologies.drills.report import html
from topologies.drills.report.files import remove_report, reserved_folder
from topologies.errors import ToolkitError
from topologies.util import junit

GROUP = "rehearsal"
HEADLINES = {"met": "Rehearsal passed", "missed": "Rehearsal failed", "broken": "The rehearsal could not run"}


def with_report(rehearse: Callable[[], dict[str, Any]], directory: Path | None) -> dict[str, Any]:
    """Call `rehearse`, and report what it returns or raises. An earlier report is removed first. None asks for no report."""
    if directory is None:
        return rehearse()
    with reserved_folder(directory):
        remove_report(directory)
        began = time.time()
        try:
            outcome = rehearse()
        except RehearsalFailed as error:
            _save(directory, "missed", error.outcome, began)
            raise
        except ToolkitError as error:
            _save(directory, "broken", {"reason": str(error)}, began)
            raise
        _save(directory, "met", outcome, began)
    return outcome


def summary(outcome: Mapping[str, Any]) -> str:
    """A sentence about a rehearsal that has passed."""
    return (
        f"backup {outcome['id']} was rehearsed: {outcome['keys']:,} keys, restored {METHODS[outcome['method']]}; a new stack "
        f"stood after {outcome['up_seconds']:.1f} s and was open to applications after {outcome['rto_seconds']:.1f} s; "
        f"digest of {outcome['digest_keys']:,} keys compared"
        f"{not_compared(outcome['digest_left_out_keys'], outcome['digest_left_out_fields'])}"
    )


def cases(outcome: Mapping[str, Any]) -> list[junit.Case]:
    """One test for each check. Those after a failure have not run, nor has one without an objective. Pure."""
    if "id" not in outcome:
        return [junit.Case(GROUP, "the rehearsal can run", 0, "error", outcome["reason"])]
    group = f"{GROUP}.{outcome['stack']}"
    found = []
    has_failed = False
    for check, name in CHECKS.items():
        seconds = outcome.get("rto_seconds", 0) if check == "restore" else 0
        if has_failed:
            found.append(junit.Case(group, name, 0, "skipped", "an earlier check has failed"))
        elif check == outcome.get("failed_check"):
            found.append(junit.Case(group, name, seconds, "failure", outcome["reason"]))
            has_failed = True
        elif check == "time" and outcome["rto_limit_seconds"] is None:
            found.append(junit.Case(group, name, 0, "skipped", "the spec sets no such objective"))
        else:
            found.append(junit.Case(group, name, seconds))
    return found


def _save(directory: Path, result: str, outcome: Mapping[str, Any], began: float) -> None:
    ended = time.time()
    title = f"Rehearsal of backup {outcome['id']}" if "id" in outcome else "Rehearsal of a backup"
    found = summary(outcome) if result == "met" else outcome["reason"]
    checks = cases(outcome)
    template = html.environment().get_template("rehearsal.html")
    page = template.render(
        title=title,
        result=result,
        headline=HEADLINES[result],
        icon=html.ICONS[result],
        summary=found,
        outcome=outcome,
        checks=checks,
        started=utc_time(int(began)),
        finished=utc_time(int(ended)),
    )
    try:
        (directory / junit.FILE).write_text(junit.junit_xml(title, checks, ended - began), encoding="utf-8")
        (directory / "report.html").write_text(page, encoding="utf-8")
    except OSError as error:
        raise ToolkitError(
            f"the report cannot be written to {directory}: {error.strerror}; choose another with --report. "
            f"What was found: {found}"
        ) from None
