"""The pure parts of the suite of `redis-topologies verify` and of its script."""

import json
import os
from pathlib import Path
from xml.etree import ElementTree

import pytest
from docker.errors import APIError, NotFound

from tests.live.harness import process_mark
from tests.live.sweep import forsaken
from tests.waiting import wait_until
from topologies.checks.verify import CheckResult, Verification, is_obstacle, write_junit
from topologies.errors import ExitCode, Unreachable
from topologies.verify.subject import read_processes

RECORD = (
    "\x1e7\x1fredis-server\n\x1fredis-server *:6379\x00\x1fPATH=/usr/bin\x00HOME=/data\x00\x1f"
    "Limit                     Soft Limit           Hard Limit           Units     \n"
    "Max open files            20000                20000                files     \n\x1f"
    "Name:\tredis-server\nPPid:\t1\nUid:\t999\t999\t999\t999\nCapEff:\t0000000000000000\n\x1f"
)


def test_processes_are_read_with_arguments_environment_limits_and_status() -> None:
    (process,) = read_processes(RECORD)
    assert (process.pid, process.name, process.parent) == (7, "redis-server", 1)
    assert process.arguments == ("redis-server *:6379",)
    assert process.environment == ("PATH=/usr/bin", "HOME=/data")
    assert process.limits["Max open files"] == "20000"
    assert process.status["CapEff"] == "0000000000000000"


def test_a_process_that_ended_while_it_was_read_is_left_out() -> None:
    assert read_processes(RECORD + "\x1e8\x1f\x1f\x1f\x1f\x1f\x1f") == read_processes(RECORD)


@pytest.mark.parametrize(
    ("results", "code", "problems"),
    [
        (["passed", "passed"], ExitCode.OK, []),
        (["passed", "unknown"], ExitCode.UNKNOWN, ["error"]),
        (["unknown", "failed"], ExitCode.MISSED, ["error", "failure"]),
    ],
)
def test_the_worst_check_decides_the_exit_code_and_junit_has_each(tmp_path, results, code, problems) -> None:
    checks = tuple(CheckResult("group", "a sentence", "node-1", result, 0.25, "<\x1b>") for result in results)
    verification = Verification(None, checks, (), 1.5)
    write_junit(verification, "shop", tmp_path)
    suite = ElementTree.parse(tmp_path / "junit.xml").getroot()  # noqa: S314 - our own file
    assert verification.exit_code == code
    assert [float(element.get("time")) for element in (suite, *suite)] == [1.5, 0.25, 0.25]
    assert [child.tag for case in suite for child in case] == problems


@pytest.mark.parametrize(
    ("error", "expected"),
    [(APIError("forbidden"), True), (FileNotFoundError(), True), (NotFound("volume"), False), (Unreachable("a node"), False)],
)
def test_a_check_that_could_not_look_has_not_failed(error, expected) -> None:
    assert is_obstacle(error) == expected


def test_waiting_ends_as_soon_as_nothing_is_missing() -> None:
    answers = iter(["one", "two", ""])
    assert wait_until("the end", lambda: next(answers), 5, poll_seconds=0) < 5


def test_waiting_in_vain_tells_what_was_missing_at_last() -> None:
    with pytest.raises(AssertionError, match="timed out after 0 s waiting for a pig with wings: wings"):
        wait_until("a pig with wings", lambda: "wings", 0)


def test_only_stacks_whose_test_process_is_gone_are_swept(tmp_path: Path) -> None:
    alive, gone = process_mark(os.getpid()), f"{os.getpid()}:1"
    for name, mark in (("t-alive", alive), ("t-gone", gone), ("t-never", "999999999:1")):
        note = {"name": name, "folder": str(tmp_path / name), "spec": "spec.yaml", "process": mark}
        (tmp_path / f"{name}.note.json").write_text(json.dumps(note))
    assert [stack.name for stack in forsaken(tmp_path)] == ["t-gone", "t-never"]
