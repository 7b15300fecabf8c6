"""One verdict for all commands: what differs from the spec is a problem, and each problem names a command that helps."""

from dataclasses import replace

import pytest

from tests.unit.observations import formed, inventory_of, observed, replica, replicated
from topologies.health import examination
from topologies.health.drift import Drift
from topologies.health.problem_types import UP, StackState
from topologies.health.problems import find_problems
from topologies.health.replication_problems import SWITCHOVER
from topologies.repair.plan import plan_convergence
from topologies.stack.inventory import Access, Credentials

REPLICATION = inventory_of("replication")
NO_LOG = Drift("node-1", "appendonly", "yes", "no")
NO_RESTART = Drift("node-1", "restart policy", "unless-stopped", "no")


@pytest.fixture
def examine(monkeypatch):
    def examined(inventory, states, servers=(), containers=()):
        monkeypatch.setattr(examination, "settings_drift", lambda *_: servers)
        monkeypatch.setattr(examination, "container_drift", lambda *_: containers)
        return examination.examine(None, Access(inventory=inventory, credentials=Credentials.of({})), observed(inventory, states))

    return examined


def test_servers_and_containers_that_differ_from_the_spec_degrade_a_working_stack(examine):
    assert examine(REPLICATION, replicated(REPLICATION)).state is StackState.OK
    found = examine(REPLICATION, replicated(REPLICATION), [NO_LOG], [NO_RESTART])
    assert found.line == "degraded: node-1: appendonly is no, declared yes (and 1 more)"
    assert [(one.kind, one.remedy) for one in found.problems] == [("server_drift", UP), ("container_drift", UP)]


def test_containers_out_of_reach_are_named_once_and_servers_out_of_reach_are_a_problem(examine):
    unknown = replace(NO_RESTART, live="not known: no engine", is_known=False)
    found = examine(REPLICATION, replicated(REPLICATION), containers=[unknown, unknown])
    assert (found.state, found.warnings) == (StackState.OK, ("the state of containers is not known: no engine",))
    assert examine(REPLICATION, replicated(REPLICATION), servers=[unknown]).state is StackState.DEGRADED


def test_a_url_that_leads_to_a_replica_is_a_problem_of_plain_replication_alone(examine):
    switched = replicated(REPLICATION, "node-2")
    assert [one.kind for one in examine(REPLICATION, switched).problems] == ["published_url"]
    assert examine(REPLICATION.model_copy(update={"primary": "node-2"}), switched).problems == ()
    cluster = inventory_of("cluster")
    assert examine(cluster, formed(cluster, {1: "node-1-2"})).problems == ()


def test_a_repair_sets_servers_back_and_leaves_containers_to_up(examine):
    both = plan_convergence(examine(REPLICATION, replicated(REPLICATION), [NO_LOG], [NO_RESTART]).problems, "shop")
    assert [step.stage for step in both.steps] == ["converge"]
    assert both.held_back == (
        "node-1: restart policy is no, declared unless-stopped. What helps: redis-topologies up --stack shop",
    )
    assert plan_convergence(examine(REPLICATION, replicated(REPLICATION), [], [NO_RESTART]).problems, "shop").steps == ()


@pytest.mark.parametrize(("policy", "remedy"), [("aof", UP), ("rdb", SWITCHOVER)])
def test_a_takeover_is_advised_only_where_the_primary_cannot_simply_start_again(policy, remedy):
    inventory = inventory_of("replication", replicas=1, persistence={"policy": policy})
    states = {"node-2": replica("node-2", inventory.node("node-1").address, up=False)}
    assert find_problems(observed(inventory, states), inventory)[0].remedy == remedy


def test_a_standalone_node_that_follows_somebody_is_never_advised_a_takeover():
    inventory = inventory_of("standalone", persistence={"policy": "rdb"})
    problems = find_problems(observed(inventory, {"node-1": replica("node-1", "192.0.2.1", up=False)}), inventory)
    assert {problem.remedy for problem in problems} == {UP}
