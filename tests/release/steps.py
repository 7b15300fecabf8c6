"""The steps of the release suite: one for each group of marked tests."""

import os
import re
import subprocess
import sys
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.parts import estimate, group_of
from tests.release.results import FAILED, NOT_RUN, PASSED, Result

ROOT = Path(__file__).resolve().parents[2]
WORKERS = 2


@dataclass(frozen=True)
class Step:
    """Tests that share a stack, and so are continued from the first."""

    name: str
    tests: tuple[str, ...] = ()
    is_alone: bool = True
    is_monitored: bool = False

    def log(self, folder: Path) -> Path:
        return folder / (re.sub(r"\W+", "-", self.name).strip("-") + ".log")


class _Collector:
    def __init__(self) -> None:
        self.groups: dict[str, list[pytest.Item]] = defaultdict(list)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        for item in session.items:
            self.groups[group_of(item)].append(item)


def _has_marker(items: list[pytest.Item], marker: str) -> bool:
    return any(item.get_closest_marker(marker) for item in items)


def marked_steps(markers: str) -> list[Step]:
    """The longest first, so that both workers end at about the same time."""
    collector = _Collector()
    folders = [str(ROOT / "tests" / name) for name in ("live", "drills")]
    if pytest.main(["--collect-only", "-qq", "--full", "-m", markers, *folders], [collector]) != pytest.ExitCode.OK:
        raise SystemExit("the tests of the release suite cannot be collected; see above")
    return [
        Step(name, tuple(item.nodeid for item in items), _has_marker(items, "timed"), _has_marker(items, "monitored"))
        for name, items in sorted(collector.groups.items(), key=lambda group: -sum(map(estimate, group[1])))
    ]


def run_step(step: Step, folder: Path, worker: int = 0) -> Result:
    log, began = step.log(folder), time.monotonic()
    report = log.with_suffix(".xml")
    report.unlink(missing_ok=True)
    command = [sys.executable, "-m", "pytest", "-v", "--full", "--durations=10", f"--junitxml={report}", *step.tests]
    env = {name: value for name, value in os.environ.items() if name != "PYTEST_ADDOPTS"}  # it could choose among the tests
    env |= {"PYTEST_XDIST_WORKER": f"gw{worker}", "PYTEST_XDIST_WORKER_COUNT": str(WORKERS)}  # keeps their subnets apart
    with log.open("w") as output:
        done = subprocess.run(command, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False)
    return Result(outcome_of(done.returncode, len(step.tests), report), time.monotonic() - began)


def outcome_of(code: int, tests: int, report: Path) -> str:
    """A step has passed only if its report has all its tests, and none of them was skipped."""
    if code != 0:
        return FAILED
    cases = list(ElementTree.parse(report).iter("testcase")) if report.exists() else []  # noqa: S314 - pytest's own
    return PASSED if sum(case.find("skipped") is None for case in cases) == tests else NOT_RUN
