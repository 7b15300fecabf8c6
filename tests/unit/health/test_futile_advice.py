"""`status` does not advise `up` while `up` could only refuse."""

from dataclasses import replace

from tests.unit.observations import blank, formed, inventory_of, observed, replica, sentinel
from topologies.health.problem_types import UP, PlainProblem, SlotsWithoutPrimary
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


def test_the_same_holds_for_a_shard_of_a_cluster():
    cluster = inventory_of("cluster")
    leaderless = SlotsWithoutPrimary("node-1-1", (0,), (("node-1-2", 9),), majority=True, is_replaced=True, is_outdated=True)
    problems = with_takeover_first([leaderless, PlainProblem("view", (), "")], observed(cluster, formed(cluster)))
    assert {problem.remedy for problem in problems} == {"redis-topologies repair --stack {stack} --accept-loss"}
