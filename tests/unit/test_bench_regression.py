"""`make bench` fails on a regression, and not on a target that was never met."""

import pytest

from bench import regression
from bench.comparison import Comparison


@pytest.mark.parametrize(
    ("name", "ratio", "more_is_better", "scale", "expected"),
    [
        ("recorded", 4.9, False, 1, False),
        ("recorded", 5.1, False, 1, True),
        ("recorded", 3.3, True, 1, False),
        ("recorded", 3.1, True, 1, True),
        ("recorded", 9.0, False, 3, None),
        ("other", 1.9, False, 1, False),
        ("other", 2.1, False, 1, True),
    ],
)
def test_the_record_decides_and_without_one_the_target(monkeypatch, name, ratio, more_is_better, scale, expected):
    monkeypatch.setattr(regression, "WORST_ROUNDS", {"recorded": {1: 4}})
    comparison = Comparison(name, "s", (2 * ratio,), (2,), target=2, more_is_better=more_is_better)
    assert regression.has_regressed(comparison, scale) is expected
