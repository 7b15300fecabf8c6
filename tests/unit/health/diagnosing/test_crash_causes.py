"""Repeated crashes are a cause, although the server answers again after each one."""

import pytest

from tests.unit.observations import inventory_of, observed, replicated
from topologies.health.diagnosing.crash_causes import crash_loops
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.observing.crashes import Crash
from topologies.health.observing.facts import Facts
from topologies.remedies import Remedy

REPLICATION = inventory_of("replication")


@pytest.mark.parametrize(
    ("seconds_ago", "exceeded_bytes", "is_loop"),
    [((500, 60, 5), 0, True), ((60, 5), 0, False), ((700, 60, 5), 0, False), ((500, 60, 5), 2**30, False)],
    ids=["three", "two", "the first is too old", "kills for memory have their own cause"],
)
def test_three_crashes_in_ten_minutes_are_a_crash_loop(seconds_ago, exceeded_bytes, is_loop):
    observation = observed(REPLICATION, replicated(REPLICATION))
    crashes = tuple(Crash("node-2", int(observation.at) - ago, 11, exceeded_bytes) for ago in seconds_ago)
    causes = crash_loops(Facts(REPLICATION, observation, crashes=crashes), ())
    found = [(problem.kind, problem.nodes, advice.remedy) for problem, (advice,) in causes]
    assert found == ([(ProblemKind.CRASH_LOOP, ("node-2",), Remedy.LOGS)] if is_loop else [])
