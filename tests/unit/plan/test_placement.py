"""Where nodes run, for any shape and any hosts: what the loss of a host must not take."""

from collections import Counter
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from topologies.plan.addresses import addressing
from topologies.plan.host_losses import host_losses
from topologies.plan.nodes import Plan, make_plan, read_places, written_places
from topologies.plan.placement import place_nodes
from topologies.spec.checks.hosts import hosts as check_hosts
from topologies.spec.fields.stack import Spec


def spec(topology: str, zones: list[str | None], **fields: Any) -> Spec:
    """A spec with one host per zone in the list: a, b, c, …"""
    hosts = {
        chr(97 + number): {"docker": f"unix:///{number}", "address": f"10.0.0.{number + 1}", "zone": zone}
        for number, zone in enumerate(zones)
    }
    return Spec.model_validate({"topology": topology, "tls": "required", "hosts": hosts, **fields})


def planned(topology: str, zones: list[str | None], **fields: Any) -> Plan:
    return make_plan(spec(topology, zones, **fields), "shop", addressing(7))


machines = st.lists(st.sampled_from([None, "x", "y", "z"]), min_size=1, max_size=8)


@given(machines, st.integers(3, 24), st.integers(0, 4))
def test_copies_of_a_shard_share_no_host_and_no_zone_while_there_is_another(
    zones: list[str | None], shards: int, replicas: int
) -> None:
    declared = spec("cluster", zones, shards=shards, replicas=replicas)
    places = place_nodes(declared)
    zone_of = {name: host.zone or name for name, host in declared.hosts.items()}
    for shard in range(1, shards + 1):
        hosts = [places[shard, member] for member in range(1, replicas + 2)]
        assert len(set(hosts)) == min(len(hosts), len(zones))
        assert len({zone_of[host] for host in hosts}) == min(len(hosts), len(set(zone_of.values())))


@given(machines, st.integers(3, 24), st.integers(0, 4))
def test_primaries_are_spread_evenly(zones: list[str | None], shards: int, replicas: int) -> None:
    places = place_nodes(spec("cluster", zones, shards=shards, replicas=replicas))
    counts = Counter(dict.fromkeys((chr(97 + number) for number in range(len(zones))), 0))
    counts.update(places[shard, 1] for shard in range(1, shards + 1))
    assert max(counts.values()) - min(counts.values()) <= 1


@example(["x", "y", "y", None, None, "x", "x", "x"], 3, 1, 1, 1)
@given(machines, st.integers(3, 23), st.integers(0, 3), st.integers(0, 1), st.integers(0, 1))
def test_nodes_of_a_running_stack_move_only_to_an_empty_host_when_others_join(
    zones: list[str | None], shards: int, replicas: int, more_shards: int, more_replicas: int
) -> None:
    before = place_nodes(spec("cluster", zones, shards=shards, replicas=replicas))
    larger = spec("cluster", zones, shards=shards + more_shards, replicas=replicas + more_replicas)
    after = place_nodes(larger, before)
    moved = [after[place] for place, host in before.items() if after[place] != host]
    assert not {*moved} & {*before.values()}
    assert place_nodes(larger, after) == after, "the next update moves nothing"


@given(st.integers(3, 6), st.integers(3, 12), st.integers(1, 2), st.integers(0, 5))
def test_a_drained_host_is_emptied_and_gets_its_share_back(machines: int, shards: int, replicas: int, chosen: int) -> None:
    whole = spec("cluster", [None] * machines, shards=shards, replicas=min(replicas, machines - 2))
    before = place_nodes(whole)
    host = sorted(whole.hosts)[chosen % machines]
    hosts = {**whole.hosts, host: whole.hosts[host].model_copy(update={"drained": True})}
    drained = place_nodes(whole.model_copy(update={"hosts": hosts}), before)
    assert host not in drained.values()
    assert all(drained[place] == other for place, other in before.items() if other != host), "only its nodes move"
    for places in (drained, place_nodes(whole, drained)):
        for shard in range(1, shards + 1):
            copies = [other for place, other in places.items() if place[0] == shard]
            assert len(set(copies)) == len(copies)
    after = Counter(place_nodes(whole, drained).values())
    assert max(after.values()) - min(after[name] for name in whole.hosts) <= 1


@given(
    st.lists(st.sampled_from([None, "x", "y", "z"]), min_size=3, max_size=6),
    st.integers(3, 12),
    st.integers(1, 2),
    st.integers(0, 5),
)
def test_copies_get_different_zones_also_when_these_are_declared_later_or_a_host_was_drained(
    zones: list[str | None], shards: int, replicas: int, chosen: int
) -> None:
    replicas = min(replicas, len(zones) - 2)
    whole = spec("cluster", zones, shards=shards, replicas=replicas)
    zone_of = {name: host.zone or name for name, host in whole.hosts.items()}
    host = sorted(whole.hosts)[chosen % len(zones)]
    hosts = {**whole.hosts, host: whole.hosts[host].model_copy(update={"drained": True})}
    drained = place_nodes(whole.model_copy(update={"hosts": hosts}), place_nodes(whole))
    for before in (drained, place_nodes(spec("cluster", [None] * len(zones), shards=shards, replicas=replicas))):
        after = place_nodes(whole, before)
        for shard in range(1, shards + 1):
            copies = [after[shard, member] for member in range(1, replicas + 2)]
            assert len(set(copies)) == len(copies)
            assert len({zone_of[one] for one in copies}) == min(len(copies), len(set(zone_of.values())))
        assert place_nodes(whole, after) == after, "the next update moves nothing"


@example(["x", "x", "y"], 1, 3, [2])
@example(["x", "x", "x", "y"], 1, 5, [3])
@given(
    st.lists(st.sampled_from([None, "x", "y", "z"]), min_size=3, max_size=6),
    st.integers(1, 2),
    st.sampled_from([3, 5, 7]),
    st.lists(st.integers(0, 5), min_size=1, max_size=4),
)
def test_no_host_keeps_the_majority_of_the_sentinels_after_others_were_drained(
    zones: list[str | None], replicas: int, sentinels: int, chosen: list[int]
) -> None:
    whole = spec("sentinel", zones, replicas=min(replicas, len(zones) - 2), sentinel={"count": sentinels})
    places = place_nodes(whole)
    for number in chosen:
        host = sorted(whole.hosts)[number % len(zones)]
        hosts = {**whole.hosts, host: whole.hosts[host].model_copy(update={"drained": True})}
        places = place_nodes(whole, place_nodes(whole.model_copy(update={"hosts": hosts}), places))
        assert max(Counter(other for (shard, _), other in places.items() if not shard).values()) <= sentinels // 2
        assert place_nodes(whole, places) == places, "the next update moves nothing"


def test_places_survive_as_a_label() -> None:
    places = place_nodes(spec("sentinel", [None] * 3))
    assert read_places(written_places(places)) == places


@given(
    machines, st.sampled_from(["sentinel", "cluster", "replication"]), st.integers(3, 24), st.integers(1, 4), st.integers(1, 7)
)
def test_what_the_check_accepts_survives_the_loss_of_any_host(
    zones: list[str | None], topology: str, shards: int, replicas: int, sentinels: int
) -> None:
    fields: dict[str, Any] = {"replicas": replicas}
    if topology == "cluster":
        fields["shards"] = shards
    if topology == "sentinel":
        fields["sentinel"] = {"count": sentinels}
    plan = planned(topology, zones, **fields)
    losses = [loss for loss in host_losses(plan) if loss.kind == "host"]
    if topology == "replication":  # a person switches over, but the data is there
        survived = all("switch over" in loss.consequence or loss.is_survived for loss in losses)
    else:
        survived = all(loss.is_survived for loss in losses)
    assert (survived and replicas < len(zones)) == (not list(check_hosts(plan.spec)))


def test_a_stack_without_hosts_is_on_the_engine_of_this_environment() -> None:
    plan = make_plan(Spec.model_validate({"topology": "cluster"}), "shop", addressing(7))
    assert {(node.docker_host, node.host) for node in plan.nodes} == {("local", "127.0.0.1")}
    assert host_losses(plan) == ()


def test_nodes_are_published_on_the_address_of_their_host() -> None:
    plan = planned("cluster", [None, None, None])
    assert {(node.docker_host, node.host) for node in plan.nodes} == {("a", "10.0.0.1"), ("b", "10.0.0.2"), ("c", "10.0.0.3")}


@pytest.mark.parametrize(
    ("topology", "zones", "lost", "consequence"),
    [
        ("cluster", [None, None, None], "a", "shard 1 fails over"),
        ("cluster", ["x", "y", "y"], "y", "no majority is left, so there is no failover until a host is back"),
        ("sentinel", [None, None, None], "a", "the primary fails over"),
        ("sentinel", [None, None, None], "b", "writes go on"),
        ("replication", [None, None, None], "a", "writes stop until you switch over"),
        ("standalone", [None], "a", "the stack stops until the host is back"),
    ],
)
def test_the_plan_says_what_a_loss_costs(topology: str, zones: list[str | None], lost: str, consequence: str) -> None:
    assert {loss.name: loss.consequence for loss in host_losses(planned(topology, zones))}[lost] == consequence
