from tests.explore.scenario import Accident, Scenario
from tests.explore.shrink import shrink

LARGE = Scenario.read("""
settings: {topology: sentinel, replicas: 2, persistence: both, tls: on, endpoint: on, engine: valkey, standby: on}
steps:
- hang replica
- wait
- run promote, then wipe primary at 2
- return in-order
""")


def test_only_what_the_failure_needs_is_left() -> None:
    def fails(scenario):
        return Accident("wipe", "primary") in scenario.accidents and scenario.settings["engine"] == "valkey"

    assert str(shrink(LARGE, fails, 100)) == "topology: sentinel, replicas: 1, engine: valkey | wipe primary"


def test_settings_stay_that_a_step_needs() -> None:
    shrunk = shrink(LARGE, lambda scenario: "promote" in scenario.commands, 100)
    assert str(shrunk) == "topology: sentinel, replicas: 1, tls: on, standby: on | run promote"


def test_every_try_is_valid_and_new_and_the_tries_are_bounded() -> None:
    tried = []
    assert shrink(LARGE, tried.append, 7) == LARGE
    assert len(tried) == len({scenario.text for scenario in tried}) == 7
    assert all(scenario.is_valid for scenario in tried)
