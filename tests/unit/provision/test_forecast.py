"""What the forecast says about hand-written states."""

from dataclasses import replace
from itertools import combinations

import pytest

from tests.existing import hosts_after
from tests.spec_forms import HOSTS, plan_of
from tests.unit.observations import formed, observed, replicated, watched
from topologies.provision.forecast.clients import effects
from topologies.provision.forecast.facts import Facts, staying_and_present
from topologies.provision.forecast.steps import steps
from topologies.provision.forecast.wording import describe
from topologies.provision.preflight.change_preview import declared_inventory
from topologies.provision.preflight.update import Update
from topologies.provision.program import topology_args

REPLICATION = {"topology": "replication", "replicas": 1}
SENTINEL = {"topology": "sentinel", "replicas": 2}
LABELLED = {"labels": {"team": "shop"}}


def healthy_facts(update, before, primary="node-1", silent=()):
    deployed, declared = declared_inventory(before), declared_inventory(update.plan)
    if deployed.cluster:
        states = formed(deployed)
    else:
        states = watched(deployed, primary) if deployed.sentinel else replicated(deployed, primary)
    _, present = staying_and_present(update, declared)
    observation = observed(present, {name: state for name, state in states.items() if name not in silent})
    replaced = topology_args(update).replaced_nodes()
    return Facts(update=update, declared=declared, present=present, observation=observation, deployed=deployed, replaced=replaced)


def forecast(fields, changes=None, *, primary="node-1", silent=(), absent=(), **facts):
    before, after = plan_of(fields), plan_of(fields | (changes or {}))
    hosts = [host for host in hosts_after(before, after) if host.docker_host not in absent]
    hosts = [replace(host, primaries=frozenset([f"redis-shop-{primary}"])) for host in hosts]
    update = Update(plan=after, hosts=tuple(hosts), absent_hosts=frozenset(absent))
    known = replace(healthy_facts(update, before, primary, silent), **facts)
    found = steps(known)
    return [line.strip() for line in describe("shop", found, effects(known, found)).splitlines()]


def waiting(*names):
    return dict.fromkeys(names, ("io-threads",))


def test_a_live_change_takes_one_line():
    assert forecast(SENTINEL, {"parameters": {"hz": 20}}) == [
        "stack shop: no node restarts, no primary changes, and clients stay connected"
    ]


def test_restarts_follow_the_present_roles():
    assert forecast(SENTINEL, primary="node-2", start_parameters=waiting("node-1", "node-2", "node-3")) == [
        "stack shop:",
        "node-1, node-3, node-2 restart one after the other for io-threads",
        "node-2 first hands the role of primary to node-1 or node-3",
        "clients will notice:",
        "connections to a node close when it stops",
        "writes pause briefly at each change of primary",
    ]


def test_the_restart_of_a_replica_changes_no_primary_but_can_stop_writes():
    lines = forecast(REPLICATION | {"replication": {"min_replicas_to_write": 1}}, start_parameters=waiting("node-2"))
    assert lines[1:3] == ["node-2 restarts for io-threads", "no primary changes"]
    assert lines[-1].startswith("writes are refused while a replica is away")


def test_a_replaced_node_does_not_restart_again_and_the_published_primary_returns():
    lines = forecast(REPLICATION, LABELLED, start_parameters=waiting("node-1", "node-2"), published_primary="node-1")
    assert lines[1:5] == [
        "node-2, node-1 are replaced one after the other",
        "node-1 first hands the role of primary to node-2",
        "node-1 takes the role of primary back from node-2",
        "clients will notice:",
    ]


def test_a_primary_that_leaves_hands_over_and_its_successor_does_so_again_for_a_restart():
    lines = forecast(SENTINEL, {"replicas": 1}, primary="node-3", start_parameters=waiting("node-1", "node-2"))
    assert lines[1:4] == [
        "node-3 first hands the role of primary to node-1",
        "node-2, node-1 restart one after the other for io-threads",
        "node-1 first hands the role of primary to node-2",
    ]


@pytest.mark.parametrize(
    ("facts", "line"),
    [
        ({"silent": ["node-2"], "unasked": ["node-2"]}, "node-2 may restart (no answer, so that is not known yet)"),
        ({"shrinking": ["node-1"]}, "node-1 may first hand the role of primary to node-2 or node-3"),
        ({"outdated_sentinels": None}, "sentinel-1, sentinel-2, sentinel-3 may restart one after the other for new certificates"),
        (
            {"silent": ["node-1"], "start_parameters": waiting("node-2")},
            "node-2 may first hand the role of primary to node-1 or node-3",
        ),
    ],
)
def test_what_is_not_known_is_not_promised(facts, line):
    assert line in forecast(SENTINEL, **facts)


@pytest.mark.parametrize(
    ("fields", "changes"),
    [
        (REPLICATION, {"topology": "standalone", "replicas": 0}),
        (SENTINEL, {"replicas": 1}),
        ({"topology": "cluster", "shards": 4}, {"shards": 3}),
        ({"topology": "cluster"}, {"replicas": 2}),
    ],
)
def test_no_outage_keeps_the_forecast_from_naming_the_replacements(fields, changes):
    """An update makes it too, and must work when the stack is in trouble."""
    names = [node.name for node in plan_of(fields).data_nodes]
    for silent in [names, *combinations(names, 1), *combinations(names, 2)]:
        assert "replaced" in forecast(fields, changes | LABELLED, silent=silent, unasked=silent)[1]


def test_no_node_restarts_while_a_host_is_away():
    cluster = {"topology": "cluster", "hosts": HOSTS, "tls": "required"}
    assert "no node restarts" in forecast(cluster, absent=["b"], start_parameters=waiting("node-1-1"))[0]


@pytest.mark.parametrize(
    ("fields", "changes", "effect"),
    [
        ({"topology": "standalone"}, LABELLED, "its keys are not served until it is back"),
        ({"topology": "cluster"}, {"shards": 4}, "while slots move"),
        (SENTINEL | {"endpoint": {}}, {"endpoint": None}, "the endpoint is removed"),
        (SENTINEL | {"tls": "preferred"}, {"tls": "required"}, "connections without TLS are no longer accepted"),
        (SENTINEL, {"topology": "replication"}, "no sentinel answers for the service"),
        (SENTINEL | {"users": {"reader": "+get ~*"}}, {"users": {}}, "the user reader is removed"),
    ],
)
def test_clients_are_told_what_they_notice(fields, changes, effect):
    assert any(effect in line for line in forecast(fields, changes))
