import math

import pytest

from tests.explore import run
from tests.explore.history import Ran
from tests.explore.judges import Finding
from tests.explore.results import Outcome, claim, exit_code_of, summary
from tests.explore.scenario import Scenario
from tests.explore.session import NotPlayed
from topologies.errors import ExitCode, UsageError

STOP, BOTH = Scenario.read("steps: [stop primary]"), Scenario.read("steps: [stop primary, run repair]")
PASSED, UNKNOWN = Outcome("", "", 1), Outcome("", "", 1, unknown="no engine")
FAILED = Outcome("", "", 1, (Finding("hang", "up"),))


@pytest.fixture
def played(monkeypatch):
    """In place of real stacks: `repair` always breaks."""
    scenarios = []

    def play(scenario, *_):
        scenarios.append(scenario)
        return [Ran(command, 30) for command in scenario.commands]

    monkeypatch.setattr(run, "play", play)
    return scenarios


def test_a_run_continues_where_it_stopped(played, tmp_path) -> None:
    scenarios = {tmp_path / "1": STOP, tmp_path / "2": BOTH}
    run.work(scenarios, run.THIS_CHECKOUT, 0, deadline=0)
    assert played == [STOP]
    run.work(scenarios, run.THIS_CHECKOUT, 0, math.inf)
    assert played == [STOP, BOTH]
    assert [outcome.word for outcome in run.outcomes_of(scenarios).values()] == ["passed", "failed"]
    with pytest.raises(UsageError, match="another seed"):
        run.outcomes_of({tmp_path / "1": BOTH})


def test_a_scenario_that_another_process_plays_is_left_alone(played, tmp_path) -> None:
    with claim(tmp_path) as is_mine:
        run.work({tmp_path: STOP}, run.THIS_CHECKOUT, 0, math.inf)
    assert is_mine
    assert played == []


@pytest.mark.usefixtures("played")
def test_a_failure_is_shrunk_and_saved_with_its_finding(tmp_path) -> None:
    run.work({tmp_path: BOTH}, run.THIS_CHECKOUT, 5, math.inf)
    shrunk = (tmp_path / "shrunk.yaml").read_text()
    assert shrunk.startswith("# exit-30: `repair`")
    assert Scenario.read(shrunk) == Scenario.read("steps: [run repair]")


def test_a_scenario_that_cannot_be_played_is_unknown(monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(run, "play", lambda *_: 1 / 0)
    assert run.outcome_of(STOP, run.THIS_CHECKOUT, tmp_path).word == "unknown"
    assert "ZeroDivisionError" in (tmp_path / "traceback.log").read_text()


@pytest.mark.parametrize(("code", "word"), [(ExitCode.BROKEN, "failed"), (None, "failed"), (ExitCode.UNREACHABLE, "unknown")])
def test_a_first_up_that_breaks_is_a_finding(monkeypatch, tmp_path, code, word) -> None:
    def play(*_):
        raise NotPlayed("no stack", Ran("up", code))

    monkeypatch.setattr(run, "play", play)
    assert run.outcome_of(STOP, run.THIS_CHECKOUT, tmp_path).word == word


def test_only_a_run_in_which_all_passed_ends_with_0() -> None:
    runs = ([PASSED], [PASSED, UNKNOWN], [], [UNKNOWN, FAILED])
    assert list(map(exit_code_of, runs)) == [ExitCode.OK, ExitCode.UNKNOWN, ExitCode.UNKNOWN, ExitCode.MISSED]
    assert summary([FAILED, UNKNOWN, PASSED, PASSED]).splitlines() == [
        "4 scenarios: 2 passed, 1 failed, 1 unknown; the last 2 found nothing",
        "    1  hang",
    ]
