"""A drill that loses data, on three Docker hosts. The release suite runs one more there (places.py)."""

import pytest

from tests.conftest import FIGURE
from tests.drills.drilling import journal_of, run_drill
from tests.drills.places import BACKUP
from tests.drills.proof import SECONDS_PER_DRILL, figures, missing_proof
from tests.live.docker_hosts import SPEC, stack_on, three_hosts

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def stack(tmp_path_factory, pytestconfig):
    folder = tmp_path_factory.mktemp("stack")
    with three_hosts() as machines, stack_on(machines, "loss", folder, pytestconfig, {**SPEC, "backup": BACKUP}) as made:
        made.script("hosts", "join").ok()
        made.script("up").ok()
        yield made


def test_point_in_time(stack, tmp_path, record_property):
    result = run_drill(stack, "point-in-time", tmp_path, "--no-up", "--clients", "6", "--rate", "150", seconds=SECONDS_PER_DRILL)
    journal = journal_of(result, tmp_path)
    record_property(FIGURE, f"point-in-time on three hosts: {journal.result}; {figures(journal)}")
    assert missing_proof(journal) == [], result.errors
    result.ok()
