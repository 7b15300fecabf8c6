"""States in which every node works, but a promised fault would not be survived."""

import pytest

from tests.unit.cluster_views import formed as simulated
from tests.unit.cluster_views import refresh
from tests.unit.observations import blank_member, formed, grouped, identifier, inventory_of, observed, with_line
from topologies.health.diagnosing.diagnosis import diagnose, diagnose_servers
from topologies.health.diagnosing.guarantees import failover_problems, host_loss_problems, lacks_voters
from topologies.health.observing.facts import Facts
from topologies.remedies import Remedy

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
ON_HOSTS = inventory_of("cluster", tls="required", hosts=HOSTS)


def own_primaries(inventory):
    return {node.name: f"node-{node.shard}-1" for node in inventory.data_nodes}


def test_a_shard_without_slots_leaves_too_few_primaries_to_vote():
    cluster = simulated()
    assert list(failover_problems(cluster.observe(), cluster.inventory)) == []
    cluster.members["node-2-1"].slots, cluster.members["node-3-1"].slots = ((5461, 16383),), ()
    refresh(cluster)
    (problem,) = failover_problems(cluster.observe(), cluster.inventory)
    assert (problem.kind, problem.nodes) == ("too_few_voters", ("node-1-1", "node-2-1"))
    assert diagnose_servers(cluster.observe(), cluster.inventory).advice == (Remedy.RESHARD("shop"),)


def test_a_replica_that_was_given_slots_has_to_give_them_away():
    inventory = inventory_of("cluster")
    split = grouped(inventory, own_primaries(inventory) | {"node-1-2": "node-1-2"})
    (problem,) = failover_problems(observed(inventory, split), inventory)
    assert (problem.kind, problem.nodes) == ("split_shard", ("node-1-1", "node-1-2"))


def test_a_silent_primary_is_left_to_other_problems():
    cluster = simulated()
    cluster.members["node-3-1"].up = False
    assert list(failover_problems(cluster.observe(), cluster.inventory)) == []


def test_a_cluster_without_replicas_promises_no_failover():
    assert [lacks_voters(inventory_of("cluster"), owners) for owners in (1, 2, 3)] == [True, True, False]
    assert not lacks_voters(inventory_of("cluster", replicas=0), 2)


@pytest.mark.parametrize(("needed", "ending"), [(0, None), (1, "its successor would refuse writes"), (2, "it refuses writes")])
def test_a_replica_that_has_moved_away_is_missed_where_writes_need_it(needed, ending):
    inventory = inventory_of("cluster", replicas=2, replication={"min_replicas_to_write": needed})
    assert list(failover_problems(observed(inventory, formed(inventory)), inventory)) == []
    moved = grouped(inventory, own_primaries(inventory) | {"node-1-3": "node-2-1"})
    problems = list(failover_problems(observed(inventory, moved), inventory))
    assert [(problem.nodes, problem.text.rpartition("so ")[2]) for problem in problems] == [(("node-1-1",), ending)] * bool(
        ending
    )


def test_a_blank_node_must_join_before_slots_can_move():
    inventory = inventory_of("cluster")
    states = grouped(inventory, own_primaries(inventory) | {"node-3-1": "node-1-1", "node-3-2": "node-1-1"})
    assert [problem.kind for problem in failover_problems(observed(inventory, states), inventory)] == ["too_few_voters"]
    states["node-1-2"] = blank_member(inventory, "node-1-2", "f" * 40)
    assert diagnose_servers(observed(inventory, states), inventory).advice == (Remedy.UP("shop"),)


def test_other_problems_are_repaired_before_replicas_are_moved():
    inventory = inventory_of("cluster", replicas=2, replication={"min_replicas_to_write": 1})
    states = grouped(inventory, own_primaries(inventory) | {"node-1-3": "node-2-1"})
    states["node-3-2"] = with_line(states["node-3-2"], identifier("node-1-1"), connected=False)
    found = diagnose_servers(observed(inventory, states), inventory)
    assert (found.advice, found.problems[-1].kind) == ((Remedy.UP("shop"),), "too_few_replicas")


def test_a_host_with_most_primaries_is_a_problem():
    assert list(host_loss_problems(observed(ON_HOSTS, formed(ON_HOSTS)), ON_HOSTS)) == []
    host = ON_HOSTS.node("node-1-1").docker_host
    promoted = next(node for node in ON_HOSTS.data_nodes if node.docker_host == host and node.shard != 1)
    found = diagnose(Facts(ON_HOSTS, observed(ON_HOSTS, formed(ON_HOSTS, {promoted.shard: promoted.name}))))
    assert found.line == f"degraded: host {host} has 2 of 3 primaries, so its loss would stop all failovers"
    assert (found.advice, found.warnings) == ((Remedy.SPREAD("shop"),), ())


def test_a_shard_with_all_copies_on_one_host_is_a_problem():
    host = ON_HOSTS.node("node-1-1").docker_host
    moved = next(node for node in ON_HOSTS.data_nodes if node.docker_host == host and node.shard != 1)
    exchanged = own_primaries(ON_HOSTS) | {moved.name: "node-1-1", "node-1-2": f"node-{moved.shard}-1"}
    first, *_ = host_loss_problems(observed(ON_HOSTS, grouped(ON_HOSTS, exchanged)), ON_HOSTS)
    assert first.text.endswith(f"copies of shard 1, share host {host}")
