"""The release suite continues where it was stopped, and is green only when every step has run and passed."""

import threading

import pytest

from tests.release import run
from tests.release.results import FAILED, NOT_RUN, PASSED, Result
from tests.release.steps import Step, outcome_of
from topologies.errors import ExitCode

STEPS = [Step("a"), Step("b"), Step("c", is_alone=False), Step("d", is_alone=False)]


@pytest.fixture
def ran(monkeypatch):
    names = []

    def run_step(step, *_):
        names.append(step.name)
        return Result(step.name if step.name in (FAILED, NOT_RUN) else PASSED, 1.0)

    monkeypatch.setattr(run, "run_step", run_step)
    return names


def test_a_stopped_suite_is_not_green_and_continues_with_the_interrupted_step(ran, tmp_path, capsys):
    assert run.run_suite(STEPS, tmp_path, lambda: "b" in ran) == ExitCode.UNKNOWN
    assert capsys.readouterr().out.endswith("1 passed, 0 failed, 3 not run\n")
    assert run.run_suite(STEPS, tmp_path, lambda: False) == ExitCode.OK
    assert sorted(ran) == ["a", "b", "b", "c", "d"]


def test_steps_with_monitoring_go_to_one_worker_while_the_other_goes_on(tmp_path, monkeypatch):
    ran, other_has_run = [], threading.Event()

    def run_step(step, _folder, worker):
        if step.is_monitored:
            assert other_has_run.wait(10)
        ran.append((step.name, worker))
        other_has_run.set()
        return Result(PASSED, 1.0)

    monkeypatch.setattr(run, "run_step", run_step)
    steps = [Step(name, is_alone=False, is_monitored=name != "other") for name in ("first", "second", "other")]
    assert run.run_suite(steps, tmp_path, lambda: False) == ExitCode.OK
    assert ran == [("other", 1), ("first", 0), ("second", 0)]


def test_a_failed_step_gets_no_second_try_and_stops_no_other(ran, tmp_path):
    for _ in range(2):
        assert run.run_suite([Step(FAILED), Step("a")], tmp_path, lambda: False) == ExitCode.MISSED
    assert ran == [FAILED, "a"]


def test_a_skipped_step_is_not_green_and_is_tried_again(ran, tmp_path):
    for _ in range(2):
        assert run.run_suite([Step(NOT_RUN)], tmp_path, lambda: False) == ExitCode.UNKNOWN
    assert ran == [NOT_RUN, NOT_RUN]


@pytest.mark.parametrize(
    ("code", "second", "outcome"),
    [(0, "<testcase/>", PASSED), (0, "", NOT_RUN), (0, "<testcase><skipped/></testcase>", NOT_RUN), (1, "<testcase/>", FAILED)],
)
def test_a_step_has_passed_only_with_all_its_tests(code, second, outcome, tmp_path):
    report = tmp_path / "report.xml"
    report.write_text(f"<testsuite><testcase/>{second}</testsuite>")
    assert outcome_of(code, 2, report) == outcome
