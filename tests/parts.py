"""Splits the slower tests into parts of equal length: for `make test-full PART=2/N`, and for the part that CI runs.

tests/passed.json has the seconds of every slower test that is known to pass; `--record` updates it. Only those are in CI's
rotation. The length of any other test is estimated.
"""

import json
import re
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path

import pytest

PASSED = Path(__file__).with_name("passed.json")
ESTIMATE_SECONDS = 25.0
PART_SECONDS = 20 * 60
ROTATION_LIMIT_SECONDS = 10 * 60
ROTATION_SECONDS = 6 * 60
"""What a part of the rotation aims at; the rest of the limit is for a slower machine."""


def add_options(group: pytest.OptionGroup) -> None:
    group.addoption("--part", metavar="K/N", help="run the K-th of N parts of equal length")
    group.addoption("--rotation", metavar="COMMIT", help="run the part of the passed tests that this commit hash chooses")
    group.addoption("--record", action="store_true", help="write the results to tests/passed.json")


def split(seconds: Mapping[str, float], count: int) -> list[dict[str, float]]:
    """Deal the groups out to `count` parts: the longest first, each to the shortest part."""
    parts: list[dict[str, float]] = [{} for _ in range(count)]
    for group in sorted(seconds, key=lambda name: (-seconds[name], name)):
        min(parts, key=lambda part: sum(part.values()))[group] = seconds[group]
    return parts


def fewest_parts(seconds: Mapping[str, float], limit: float) -> int:
    """How many parts keep each within `limit` seconds. A group that is longer gets a part of its own."""
    count = max(1, int(sum(min(length, limit) for length in seconds.values()) // limit))
    while any(len(part) > 1 and sum(part.values()) > limit for part in split(seconds, count)):
        count += 1
    return count


def rotating(seconds: Mapping[str, float]) -> dict[str, float]:
    """The groups that CI has time for. A longer one runs in `make test-full` only."""
    return {group: length for group, length in seconds.items() if length <= ROTATION_LIMIT_SECONDS}


def parse_part(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise pytest.UsageError(f"{text!r} names no part; write K/N with K from 1 to N, as in: make test-full PART=2/64")
    return int(found[1]), int(found[2])


def scope_of(test: str) -> str:
    """The class of a test, or else its file."""
    return test.partition("[")[0].rpartition("::")[0]


def group_of(item: pytest.Item) -> str:
    """Tests of a class or file share a stack and depend on their order, so they stay in one part unless marked otherwise."""
    if item.get_closest_marker("separate"):
        return item.nodeid
    if marker := item.get_closest_marker("stack_per"):
        return f"{scope_of(item.nodeid)}[{item.callspec.indices[marker.args[0]]}]"
    return scope_of(item.nodeid)


def estimate(item: pytest.Item) -> float:
    marker = item.get_closest_marker("separate")
    return marker.kwargs["seconds"] if marker else ESTIMATE_SECONDS


def updated(passed: Mapping[str, float], ran: Mapping[str, float], failed: set[str]) -> dict[str, float]:
    """The passed tests after a run. A class or file with a failure adds none of its tests, and removes none: CI must see it."""
    broken = {scope_of(test) for test in failed}
    return dict(sorted({**passed, **{test: round(ran[test], 1) for test in ran if scope_of(test) not in broken}}.items()))


class Parts:
    """The pytest plugin behind --part, --rotation and --record."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._part = parse_part(config.getoption("--part")) if config.getoption("--part") is not None else None
        self._passed: dict[str, float] = json.loads(PASSED.read_text())
        self._ran: dict[str, float] = defaultdict(float)
        self._failed: set[str] = set()
        self._summary = ""

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        commit = self._config.getoption("--rotation")
        if not commit and not self._part:
            return
        candidates = [item for item in items if not commit or item.nodeid in self._passed]
        seconds: dict[str, float] = defaultdict(float)
        for item in candidates:
            seconds[group_of(item)] += self._passed.get(item.nodeid, estimate(item))
        if commit:
            seconds = rotating(seconds)
        fewest = fewest_parts(seconds, ROTATION_SECONDS if commit else PART_SECONDS)
        number, count = (int(commit, 16) % fewest + 1, fewest) if commit else self._part
        chosen = split(seconds, count)[number - 1]
        self._summary = f"part {number}/{count}: about {sum(chosen.values()) / 60:.0f} minutes"
        if count < fewest:
            self._summary += f"; PART={number}/{fewest} is a part of at most {PART_SECONDS // 60} minutes"
        getattr(self._config, "workeroutput", {})["part"] = self._summary
        kept = {item for item in candidates if group_of(item) in chosen}
        self._config.hook.pytest_deselected(items=[item for item in items if item not in kept])
        items[:] = [item for item in items if item in kept]

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node) -> None:
        self._summary = getattr(node, "workeroutput", {}).get("part", self._summary)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._ran[report.nodeid] += report.duration
        if not report.passed:
            self._failed.add(report.nodeid)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter, exitstatus: int) -> None:
        if self._summary:
            terminalreporter.write_line(self._summary)
        is_worker = hasattr(self._config, "workerinput")
        if self._config.getoption("--record") and not is_worker and exitstatus != pytest.ExitCode.INTERRUPTED:
            passed = updated(json.loads(PASSED.read_text()), self._ran, self._failed)
            PASSED.write_text(json.dumps(passed, indent=0) + "\n")
