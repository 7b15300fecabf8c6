"""A host that is down, and one that would take the majority with it."""

from tests.unit.observations import formed, grouped, inventory_of, observed, primary, replica
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.diagnosing.hosts import majority_warnings, shared_hosts, silent_hosts
from topologies.health.diagnosing.problems import find_problems
from topologies.remedies import Remedy

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
SPREAD = inventory_of("sentinel", tls="required", hosts=HOSTS)
CLUSTER = inventory_of("cluster", tls="required", hosts=HOSTS)


def test_a_lost_host_is_one_problem_and_not_one_for_each_node() -> None:
    address = SPREAD.node("node-1").address
    alive = {"node-1": primary("node-1"), "node-2": replica("node-2", of=address)}
    found = observed(SPREAD, alive)
    lost = next(host for host in "abc" if host not in {SPREAD.node(name).docker_host for name in alive})
    nodes = tuple(node.name for node in SPREAD.nodes if node.docker_host == lost)
    assert [problem.nodes for problem in silent_hosts(found, SPREAD)] == [nodes]
    texts = [problem.text for problem in find_problems(found, SPREAD) if problem.kind == "silent"]
    assert f"no node on host {lost} answers: {', '.join(nodes)}" in texts
    assert not any("nothing listens for " + name in text for name in nodes for text in texts)


def test_a_stack_on_one_engine_has_no_silent_host() -> None:
    inventory = inventory_of("sentinel")
    assert silent_hosts(observed(inventory, {}), inventory) == ()


def test_primaries_that_have_gathered_on_one_host_are_a_warning() -> None:
    spread = {name: primary(name) for name in ("node-1-1", "node-2-1", "node-3-1")}
    assert list(majority_warnings(observed(CLUSTER, spread), CLUSTER)) == []
    host = CLUSTER.node("node-1-1").docker_host
    promoted = next(node for node in CLUSTER.data_nodes if node.docker_host == host and node.shard != 1)
    gathered = {name: node for name, node in spread.items() if CLUSTER.node(name).shard != promoted.shard}
    (warning,) = majority_warnings(observed(CLUSTER, gathered | {promoted.name: primary(promoted.name)}), CLUSTER)
    assert warning.text.startswith(f"host {host} has 2 of 3 primaries, so its loss would stop all failovers")
    assert "`redis-topologies hosts spread --stack shop`" in warning.text


def test_a_replica_that_was_moved_to_the_host_of_its_primary_is_a_warning() -> None:
    assert list(shared_hosts(observed(CLUSTER, formed(CLUSTER)), CLUSTER)) == []
    primary_of = {node.name: f"node-{node.shard}-1" for node in CLUSTER.data_nodes}
    host = CLUSTER.node("node-1-1").docker_host
    moved = next(node for node in CLUSTER.data_nodes if node.docker_host == host and node.shard != 1)
    exchanged = primary_of | {moved.name: "node-1-1", "node-1-2": f"node-{moved.shard}-1"}
    first, *_ = shared_hosts(observed(CLUSTER, grouped(CLUSTER, exchanged)), CLUSTER)
    assert first.text.startswith(
        f"node-1-1 and {moved.name}, copies of shard 1, share host {host}; run `redis-topologies hosts spread"
    )


def test_a_shard_whose_replica_was_moved_away_gets_it_back_by_a_command() -> None:
    primary_of = {node.name: f"node-{node.shard}-1" for node in CLUSTER.data_nodes} | {"node-1-2": "node-3-1"}
    found = diagnose_servers(observed(CLUSTER, grouped(CLUSTER, primary_of)), CLUSTER)
    assert (found.reasons[0].split(":")[0], found.advice) == ("no replica follows node-1-1", (Remedy.SPREAD("shop"),))
