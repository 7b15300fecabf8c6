from itertools import islice
from pathlib import Path

import pytest
import yaml

import tests.explore
from tests.explore.dimensions import DIMENSIONS
from tests.explore.pairs import choices
from tests.explore.scenario import Accident, Return, Run, Scenario, Wait
from tests.explore.specs import spec_of
from tests.live.docker_hosts import HOSTS
from topologies.errors import InvalidInput
from topologies.spec.load import parse_spec

TEXT = """\
settings: {topology: cluster, replicas: 1, lag-limit: on}
steps:
- stop replica
- wait
- run grow-shard, then kill primary at 2
- return in-reverse
- run up, then sighup at 1
"""


def test_a_file_is_read_and_written_as_it_is() -> None:
    scenario = Scenario.read(f"# a comment\n{TEXT}")
    assert scenario.steps == (
        Accident("stop", "replica"),
        Wait(),
        Run("grow-shard", Accident("kill", "primary"), 2),
        Return("in-reverse"),
        Run("up", "sighup", 1),
    )
    assert (scenario.settings["lag-limit"], scenario.settings["persistence"]) == ("on", "aof")
    assert scenario.text == TEXT


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("lag-limit: on", "lag-limit: 3", "`lag-limit: 3` is no setting"),
        ("stop replica", "stop the world", "`stop the world` is no step"),
        ("kill primary", "wait", "is no step"),
        ("run up", "run promote", "do not fit"),
    ],
)
def test_a_wrong_file_is_refused(old, new, message) -> None:
    with pytest.raises(InvalidInput, match=message):
        Scenario.read(TEXT.replace(old, new))


@pytest.mark.parametrize(
    ("timing", "steps"),
    [
        ("before", "run up; stop primary; return in-order"),
        ("in-outage", "stop primary; run up; return in-order"),
        ("after", "stop primary; return in-order; run up"),
        ("struck", "run up, then stop primary at "),
    ],
)
def test_the_timing_orders_the_steps(timing, steps) -> None:
    choice = {name: values[0] for name, values in DIMENSIONS.items()} | {"timing": timing, "return": "in-order"}
    assert str(Scenario.of(choice)).startswith(f"topology: standalone | {steps}")


def test_generated_scenarios_survive_their_file_and_have_valid_specs() -> None:
    for scenario in map(Scenario.of, islice(choices(4), 60)):
        assert Scenario.read(scenario.text) == scenario
        parse_spec(yaml.safe_dump(spec_of(scenario, HOSTS)), {}).findings.raise_if_invalid(str(scenario))


def test_every_saved_scenario_can_be_read() -> None:
    files = list(Path(tests.explore.__file__).parent.glob("*/*.yaml"))
    assert files
    assert all(Scenario.read(file.read_text()).steps for file in files)
