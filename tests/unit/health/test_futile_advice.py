"""`status` does not advise `up` while `up` could only refuse."""

from dataclasses import replace

from tests.unit.observations import blank, inventory_of, observed, replica, sentinel
from topologies.health.problem_types import UP
from topologies.health.problems import find_problems
from topologies.health.replication_problems import SWITCHOVER, with_takeover_first

STACK = inventory_of("sentinel")
STALE = {
    name: replace(replica(name, STACK.node("node-1").address, 9, up=False), unpromotable=True) for name in ("node-2", "node-3")
}
SENTINELS = {node.name: sentinel(STACK, node.name, None) for node in STACK.sentinels}


def remedies(states):
    observation = observed(STACK, states)
    return {problem.remedy for problem in with_takeover_first(find_problems(observation, STACK), observation)}


def test_only_a_takeover_helps_when_every_copy_is_there_and_stale():
    assert remedies({"node-1": blank("node-1"), **STALE, **SENTINELS}) == {SWITCHOVER}


def test_up_comes_first_while_it_can_bring_a_node_back():
    assert UP in remedies({**STALE, **SENTINELS})
