"""Runs the pytest suite `topologies/verify` on a stack, and collects their results."""

import inspect
import os
from dataclasses import dataclass, field
from typing import Any

import pytest

from topologies.errors import ToolkitError
from topologies.paths import PACKAGE
from topologies.stack.inventory import Access

ACCESS = pytest.StashKey[Access]()
SUITE = PACKAGE / "verify"
HINT = "hint"
"""Property with which a check reports a setting of the machine that could be better, without failing."""
MAX_REASON_LENGTH = 600
INDEPENDENT = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": "", "PYTEST_PLUGINS": ""}
"""Environment in which the plugins and options of the user's own tests do not matter."""


@dataclass(frozen=True)
class CheckResult:
    """The result of one check; `subject` is the node, user or command, and empty for the whole stack."""

    group: str
    sentence: str
    subject: str
    passed: bool
    seconds: float
    reason: str = ""

    def as_data(self) -> dict[str, Any]:
        return {
            "group": self.group,
            "check": self.sentence,
            "subject": self.subject,
            "passed": self.passed,
            "seconds": round(self.seconds, 3),
            "reason": self.reason,
        }


@dataclass(eq=False)  # plugins are kept in sets
class Collector:
    """A pytest plugin that hands the stack to the checks, and collects their results."""

    access: Access | None = None
    checks: list[CheckResult] = field(default_factory=list)
    hints: list[str] = field(default_factory=list)
    broken: list[str] = field(default_factory=list)
    groups: dict[str, str] = field(default_factory=dict)
    _failed: set[str] = field(default_factory=set)

    def pytest_configure(self, config: pytest.Config) -> None:
        if self.access:
            config.stash[ACCESS] = self.access

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.broken.append(str(report.longrepr))

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        for item in items:
            module = getattr(item, "module", None)
            self.groups[item.nodeid] = (inspect.getdoc(module) or item.path.stem).splitlines()[0]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.hints += [str(value) for name, value in report.user_properties if name == HINT and report.when == "call"]
        if report.failed and report.nodeid not in self._failed:
            self._failed.add(report.nodeid)
            self._add(report, reason_of(report))
        elif report.when == "call" and report.passed:
            self._add(report, "")

    def _add(self, report: pytest.TestReport, reason: str) -> None:
        sentence, _, subject = report.location[2].partition("[")
        self.checks.append(
            CheckResult(
                group=self.groups.get(report.nodeid, "?"),
                sentence=sentence.rpartition(".")[2].removeprefix("test_").replace("_", " "),
                subject=subject.removesuffix("]"),
                passed=not report.failed,
                seconds=report.duration,
                reason=reason,
            )
        )


def reason_of(report: pytest.TestReport) -> str:
    """Why a check failed, in one paragraph, without the code around it."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = str(getattr(crash, "message", None) or report.longrepr)
    text = text.removeprefix("AssertionError: ").removeprefix("topologies.errors.").partition("\nassert ")[0]
    short = " ".join(text.split())
    return short if len(short) <= MAX_REASON_LENGTH else f"{short[:MAX_REASON_LENGTH]} …"


def check_stack(access: Access) -> Collector:
    """Run the checks on a stack; raises ToolkitError when they cannot run."""
    collector = Collector(access)
    os.environ |= INDEPENDENT
    # Without a configuration file: pytest would find that of the project into which this package is installed.
    arguments = [
        str(SUITE), "--stack", access.inventory.stack, "-c", os.devnull, "--rootdir", str(SUITE),
        "-p", "no:terminal", "-p", "no:cacheprovider",
    ]  # fmt: skip
    code = pytest.main(arguments, plugins=[collector])
    if collector.broken:
        raise ToolkitError(f"the checks cannot be loaded: {collector.broken[0]}")
    if not collector.checks or code not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
        raise ToolkitError(f"the checks did not run to the end (pytest returned {code!r})")
    return collector
