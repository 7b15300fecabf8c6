"""A drill whose fault nobody will heal is a cause, although every server answers as it should."""

from dataclasses import replace

import pytest

from topologies.docker.containers.owned_objects import RUN
from topologies.health.observing.drill_marks import UNHEALED, judge_marks
from topologies.stack.runs import this_run

LIVING = this_run()


@pytest.mark.parametrize(
    ("labels", "is_abandoned"),
    [
        ({RUN: str(LIVING)}, False),
        ({RUN: str(LIVING), UNHEALED: "slow-link"}, True),
        ({RUN: str(replace(LIVING, started="1"))}, True),
        ({RUN: str(replace(LIVING, machine="other", boot="other"))}, True),
    ],
    ids=["running", "heal failed", "killed", "on another machine"],
)
def test_only_a_drill_that_is_known_to_run_is_not_abandoned(labels, is_abandoned):
    marks = judge_marks([labels])
    assert (len(marks.abandoned), len(marks.notes)) == (is_abandoned, not is_abandoned)
