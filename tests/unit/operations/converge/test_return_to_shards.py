"""Nodes that the cluster, or a person, has moved to another shard return, so that copies share no Docker host."""

from hypothesis import given, settings
from hypothesis import strategies as st

from tests.unit.observations import formed, grouped, inventory_of, observed
from topologies.health.diagnosing.hosts import shared_hosts
from topologies.operations.converge.return_to_shards import MOST_ROUNDS, next_returns, next_spare_return

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
STACK = inventory_of("cluster", tls="required", replicas=2, hosts=HOSTS)
NODES = [node.name for node in STACK.data_nodes]


@settings(max_examples=50)
@given(st.permutations(NODES))
def test_nodes_return_from_whatever_shards_they_are_in(order: list[str]) -> None:
    primary_of = {name: order[number // 3 * 3] for number, name in enumerate(order)}
    for _ in range(MOST_ROUNDS):
        observation = observed(STACK, grouped(STACK, primary_of))
        for node, primary in next_returns(observation, STACK).items():
            former = primary_of[node]
            followers = [name for name in NODES if primary_of[name] == former] if primary is None else [node]
            primary_of |= dict.fromkeys(followers, primary or node)
    assert next_returns(observation, STACK) == {}
    assert list(shared_hosts(observation, STACK)) == []
    assert all(STACK.node(name).shard == STACK.node(leader).shard for name, leader in primary_of.items())


def test_an_orderly_cluster_has_nothing_to_return_whoever_is_primary() -> None:
    assert next_returns(observed(STACK, formed(STACK, {2: "node-2-3"})), STACK) == {}


def test_only_a_shard_with_too_many_replicas_gives_one_back() -> None:
    moved = {name: f"node-{STACK.node(name).shard}-1" for name in NODES} | {"node-2-3": "node-1-1"}
    assert next_spare_return(observed(STACK, grouped(STACK, moved)), STACK) == ("node-2-3", "node-2-1")
    exchanged = moved | {"node-1-3": "node-2-1"}
    assert next_spare_return(observed(STACK, grouped(STACK, exchanged)), STACK) is None
