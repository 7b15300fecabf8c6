"""Primaries that have gathered on one host are spread again, with as few switchovers as possible."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from tests.unit.observations import formed, inventory_of, observed
from topologies.health.diagnosing.hosts import majority_warnings
from topologies.operations.primary_spread import uneven_primaries

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abcd", start=1)}


def hosts(count: int) -> dict[str, dict[str, str]]:
    return dict(list(HOSTS.items())[:count])


@given(st.data(), st.integers(3, 4), st.integers(3, 9))
def test_every_chain_of_failovers_is_undone(data: st.DataObject, machines: int, shards: int) -> None:
    stack = inventory_of("cluster", tls="required", shards=shards, hosts=hosts(machines))
    leaders = {shard: f"node-{shard}-{data.draw(st.integers(1, 2))}" for shard in stack.shards}
    for _ in range(shards):
        steps = uneven_primaries(observed(stack, formed(stack, leaders)), stack)
        for name in steps:
            assert leaders[stack.node(name).shard] != name
            leaders[stack.node(name).shard] = name
        if not steps:
            break
    counts = Counter(dict.fromkeys(hosts(machines), 0))
    counts.update(stack.node(name).docker_host for name in leaders.values())
    assert max(counts.values()) - min(counts.values()) <= 1


@given(st.data(), st.integers(3, 9))
def test_no_zone_keeps_a_majority_that_it_need_not_have(data: st.DataObject, shards: int) -> None:
    """Two hosts in one zone may have one primary each, and two of three together."""
    zones = {name: {**host, "zone": {"a": "x", "b": "x"}.get(name)} for name, host in HOSTS.items()}
    stack = inventory_of("cluster", tls="required", shards=shards, hosts=zones)
    leaders = {shard: f"node-{shard}-{data.draw(st.integers(1, 2))}" for shard in stack.shards}
    for _ in range(2 * shards):
        if not (steps := uneven_primaries(observed(stack, formed(stack, leaders)), stack)):
            break
        leaders |= {stack.node(name).shard: name for name in steps}
    assert not steps
    assert list(majority_warnings(observed(stack, formed(stack, leaders)), stack)) == []
    if shards == 3:
        assert {stack.node(name).docker_host for name in leaders.values()} != {"a", "b", "c"}


def test_a_stack_on_one_engine_and_one_without_shards_have_nothing_to_spread() -> None:
    for stack in (inventory_of("cluster"), inventory_of("sentinel", tls="required", hosts=hosts(3))):
        states = formed(stack) if stack.cluster else {}
        assert uneven_primaries(observed(stack, states), stack) == ()


def test_spreading_is_not_advised_where_too_few_hosts_are_left():
    stack = inventory_of("cluster", tls="required", hosts={**hosts(3), "c": {**HOSTS["c"], "drained": True}})
    (warning,) = majority_warnings(observed(stack, formed(stack)), stack)
    assert "only another host" in warning and "hosts spread" not in warning
