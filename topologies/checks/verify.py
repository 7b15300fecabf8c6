"""Runs the pytest suite `topologies/verify` on a stack, and collects their results."""

import inspect
import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

import pytest
from docker.errors import DockerException, NotFound

from topologies.errors import ExitCode, InvalidInput, ToolkitError, Undetermined
from topologies.paths import PACKAGE
from topologies.stack.inventory import Access, Inventory
from topologies.util import junit

ACCESS = pytest.StashKey[Access]()
CONNECTION = pytest.StashKey[Mapping[str, Any]]()
SUITE = PACKAGE / "verify"
HINT = "hint"
"""Property with which a check reports a setting of the machine that could be better, without failing."""
MAX_REASON_LENGTH = 600
INDEPENDENT = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": "", "PYTEST_PLUGINS": ""}
"""Environment in which the plugins and options of the user's own tests do not matter."""
OBSTACLES = (Undetermined, DockerException, FileNotFoundError, PermissionError, subprocess.TimeoutExpired)
"""Errors that keep a check from looking. They say nothing about the stack."""

Result = Literal["passed", "failed", "unknown"]
JUNIT_PROBLEMS: dict[Result, Literal["failure", "error"]] = {"failed": "failure", "unknown": "error"}


@dataclass(frozen=True)
class CheckResult:
    """The result of one check; `subject` is the node, user or command, and empty for the whole stack."""

    group: str
    sentence: str
    subject: str
    result: Result
    seconds: float
    reason: str = ""

    @property
    def name(self) -> str:
        return f"{self.sentence} [{self.subject}]" if self.subject else self.sentence

    def as_data(self) -> dict[str, Any]:
        return {
            "group": self.group,
            "check": self.sentence,
            "subject": self.subject,
            "passed": self.result == "passed",
            "result": self.result,
            "seconds": round(self.seconds, 3),
            "reason": self.reason,
        }


@dataclass(frozen=True)
class Verification:
    """The results of all checks of a stack."""

    inventory: Inventory
    checks: tuple[CheckResult, ...]
    hints: tuple[str, ...]
    seconds: float

    def count(self, result: Result) -> int:
        return sum(check.result == result for check in self.checks)

    @property
    def exit_code(self) -> ExitCode:
        if self.count("failed"):
            return ExitCode.MISSED
        return ExitCode.UNKNOWN if self.count("unknown") else ExitCode.OK


@dataclass(eq=False)  # plugins are kept in sets
class Collector:
    """A pytest plugin that hands the stack to the checks, and collects their results."""

    access: Access
    connection: Mapping[str, Any] = field(repr=False)
    checks: list[CheckResult] = field(default_factory=list)
    hints: list[str] = field(default_factory=list)
    broken: list[str] = field(default_factory=list)
    groups: dict[str, str] = field(default_factory=dict)
    _failed: set[str] = field(default_factory=set)
    _hindered: set[str] = field(default_factory=set)

    def pytest_configure(self, config: pytest.Config) -> None:
        config.stash[ACCESS] = self.access
        config.stash[CONNECTION] = self.connection

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.broken.append(str(report.longrepr))

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        for item in items:
            module = getattr(item, "module", None)
            self.groups[item.nodeid] = (inspect.getdoc(module) or item.path.stem).splitlines()[0]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> None:
        if call.excinfo and is_obstacle(call.excinfo.value):
            self._hindered.add(item.nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.hints += [str(value) for name, value in report.user_properties if name == HINT and report.when == "call"]
        if report.failed and report.nodeid not in self._failed:
            self._failed.add(report.nodeid)
            self._add(report, "unknown" if report.nodeid in self._hindered else "failed", reason_of(report))
        elif report.when == "call" and report.passed:
            self._add(report, "passed", "")

    def _add(self, report: pytest.TestReport, result: Result, reason: str) -> None:
        sentence, _, subject = report.location[2].partition("[")
        self.checks.append(
            CheckResult(
                group=self.groups.get(report.nodeid, "?"),
                sentence=sentence.rpartition(".")[2].removeprefix("test_").replace("_", " "),
                subject=subject.removesuffix("]"),
                result=result,
                seconds=report.duration,
                reason=reason,
            )
        )


def is_obstacle(error: BaseException) -> bool:
    return isinstance(error, OBSTACLES) and not isinstance(error, NotFound)  # a missing Docker object is a finding


def reason_of(report: pytest.TestReport) -> str:
    """Why a check failed, in one paragraph, without the code around it."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = str(getattr(crash, "message", None) or report.longrepr)
    text = text.removeprefix("AssertionError: ").removeprefix("topologies.errors.").partition("\nassert ")[0]
    short = " ".join(text.split())
    return short if len(short) <= MAX_REASON_LENGTH else f"{short[:MAX_REASON_LENGTH]} …"


def check_stack(access: Access, connection: Mapping[str, Any]) -> Verification:
    """Run the checks on a stack; raises ToolkitError when they cannot run."""
    collector = Collector(access, connection)
    started = time.monotonic()
    os.environ |= INDEPENDENT
    # Without a configuration file: pytest would find that of the project into which this package is installed.
    arguments = [
        str(SUITE), "--stack", access.inventory.stack, "-c", os.devnull, "--rootdir", str(SUITE),
        "-p", "no:terminal", "-p", "no:cacheprovider", "--capture=sys",
    ]  # fmt: skip
    code = pytest.main(arguments, plugins=[collector])
    if collector.broken:
        raise ToolkitError(f"the checks cannot be loaded: {collector.broken[0]}")
    if code == pytest.ExitCode.INTERRUPTED:
        raise KeyboardInterrupt
    if not collector.checks or code not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
        raise ToolkitError(f"the checks did not run to the end (pytest returned {code!r})")
    hints = tuple(dict.fromkeys(collector.hints))
    return Verification(access.inventory, tuple(collector.checks), hints, time.monotonic() - started)


def write_junit(verification: Verification, name: str, folder: Path, remarks: Sequence[junit.Case] = ()) -> None:
    """Write junit.xml for the stack `name`, with `remarks` ahead of the checks. Raises InvalidInput."""
    cases = list(remarks)
    cases += [
        junit.Case(f"verify.{name}.{check.group}", check.name, check.seconds, JUNIT_PROBLEMS.get(check.result), check.reason)
        for check in verification.checks
    ]
    try:
        folder.mkdir(parents=True, exist_ok=True)
        (folder / junit.FILE).write_text(junit.junit_xml(f"verify on {name}", cases, verification.seconds), encoding="utf-8")
    except OSError as error:
        raise InvalidInput(f"{folder} cannot hold the report: {error.strerror}; choose another with --report") from None
