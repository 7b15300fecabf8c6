"""The verdict of a drill agrees with a truth that is known. `CALIBRATION_SEEDS=2000` tries more cases."""

import os

import pytest

from tests.unit.drills.calibration.model import generate
from tests.unit.drills.calibration.simulation import run_drill

SEEDS = range(int(os.environ.get("CALIBRATION_SEEDS", "120")))


@pytest.mark.parametrize("seed", SEEDS)
def test_a_verdict_is_right_and_is_unknown_only_where_something_is_hidden(seed, monkeypatch, tmp_path):
    case = generate(seed)
    report = run_drill(case, monkeypatch, tmp_path)
    allowed = {"missed" if case.breaks_a_limit else "met"}
    if not case.shows_everything:
        allowed.add("unknown")
    assert report.result in allowed, f"{report.summary}\ndowntime {case.downtime}, loss {case.loss}\n{case}"


def test_the_cases_cover_both_verdicts_on_every_setup_with_and_without_full_sight():
    cases = [generate(seed) for seed in SEEDS]
    assert len({(case.setup, case.breaks_a_limit, bool(case.denied)) for case in cases}) == 16


def test_the_cases_cover_both_verdicts_when_reads_reach_a_former_primary():
    cases = [generate(seed) for seed in SEEDS]
    assert {case.breaks_a_limit for case in cases if case.misrouting and case.max_loss is not None} == {False, True}
