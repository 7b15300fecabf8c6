"""The same findings for continuous integration: one test case per check and objective of every repetition."""

from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

from topologies.drills.judge.evaluate import is_within_budget
from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.journal import Journal

_NOT_IN_XML = {code: None for code in range(32) if code not in (9, 10, 13)}


class _Case(NamedTuple):
    name: str
    verdict: Verdict
    summary: str
    details: tuple[str, ...] = ()


def _cases(journal: Journal) -> Iterator[_Case]:
    for repetition in journal.repetitions:
        prefix = f"repetition {repetition.number}: " if len(journal.repetitions) > 1 else ""
        for check in repetition.checks:
            if not is_within_budget(check):  # an objective has the answer
                yield _Case(f"{prefix}{check.name}", check.verdict, check.summary, check.details)
        for outcome in (*repetition.outcomes, *(outcome for use in repetition.uses for outcome in use.outcomes)):
            yield _Case(f"{prefix}objective {outcome.name}", outcome.verdict, outcome.text)
        for use in repetition.uses:
            yield _Case(f"{prefix}workload {use.name}", use.verdict, use.sentence, use.details)
    for command in journal.commands:
        prefix = f"repetition {command.repetition}: " if len(journal.repetitions) > 1 else ""
        yield _Case(f"{prefix}your command", command.verdict, command.sentence, command.last_lines)
    for problem in journal.problems:
        yield _Case("the drill itself", Verdict.UNKNOWN, problem)


def junit(journal: Journal) -> str:
    """JUnit XML. False is a failure; unknown, and whatever broke the drill, is an error: neither is a pass.

    All cases judge the same run, so each gets an equal share of its duration: CI systems add these up.
    """
    cases = list(_cases(journal))
    seconds = (datetime.fromisoformat(journal.finished) - datetime.fromisoformat(journal.started)).total_seconds()
    suite = ElementTree.Element(
        "testsuite",
        name=f"{journal.drill.name} on {journal.stack}",
        tests=str(len(cases)),
        failures=str(sum(case.verdict is Verdict.FALSE for case in cases)),
        errors=str(sum(case.verdict is Verdict.UNKNOWN for case in cases)),
        time=f"{seconds:.3f}",
        timestamp=journal.started,
    )
    for case in cases:
        test = ElementTree.SubElement(suite, "testcase", name=case.name, classname=f"drills.{journal.stack}.{journal.drill.name}")
        test.set("time", f"{seconds / len(cases):.3f}")
        if case.verdict is not Verdict.TRUE:
            kind = "failure" if case.verdict is Verdict.FALSE else "error"
            summary = case.summary.translate(_NOT_IN_XML)
            ElementTree.SubElement(test, kind, message=summary, type=str(case.verdict)).text = "\n".join(case.details).translate(
                _NOT_IN_XML
            )
    ElementTree.indent(suite)
    return '<?xml version="1.0" encoding="utf-8"?>\n' + ElementTree.tostring(suite, encoding="unicode") + "\n"


def save(journal: Journal, directory: Path) -> Path:
    """Write `junit.xml`; raises OSError."""
    path = directory / "junit.xml"
    path.write_text(junit(journal), encoding="utf-8")
    return path
