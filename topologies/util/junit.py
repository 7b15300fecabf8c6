"""Writes JUnit XML, the format in which CI services show test results."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal
from xml.etree import ElementTree

FILE = "junit.xml"
NOT_IN_XML = {code: None for code in range(32) if code not in (9, 10, 13)}


@dataclass(frozen=True)
class Case:
    """A test. An `error` is a test that could not run, and a `failure` one that has found something."""

    group: str
    name: str
    seconds: float
    problem: Literal["failure", "error", "skipped"] | None = None
    message: str = ""


def junit_xml(name: str, cases: Sequence[Case], seconds: float) -> str:
    suite = ElementTree.Element(
        "testsuite",
        name=name,
        tests=str(len(cases)),
        failures=str(sum(case.problem == "failure" for case in cases)),
        errors=str(sum(case.problem == "error" for case in cases)),
        skipped=str(sum(case.problem == "skipped" for case in cases)),
        time=f"{seconds:.3f}",
    )
    for case in cases:
        test = ElementTree.SubElement(suite, "testcase", name=case.name, classname=case.group, time=f"{case.seconds:.3f}")
        if case.problem:
            ElementTree.SubElement(test, case.problem, message=case.message).text = case.message  # GitLab shows only the text
    ElementTree.indent(suite)
    text = ElementTree.tostring(suite, encoding="unicode").translate(NOT_IN_XML)
    return f'<?xml version="1.0" encoding="utf-8"?>\n{text}\n'
