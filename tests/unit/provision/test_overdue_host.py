"""`hosts forget --if-due` acts only when nothing is in doubt."""

import math
from types import SimpleNamespace

import pytest

from tests.unit.observations import inventory_of, observed, primary, replica
from tests.unit.operations.converge.test_spread_primaries import hosts
from topologies.docker.swarm.membership import seconds_down
from topologies.errors import CheckFailed, InvalidInput, Unreachable
from topologies.provision.lifecycle import overdue_host
from topologies.spec.checks import check
from topologies.spec.load import spec_from_data

FIELDS = {"tls": "required", "hosts": hosts(3), "replicas": 1, "change": {"accept_loss": True}}
STACK = inventory_of("replication", healing={"forget_after_seconds": 600}, **{**FIELDS, "replicas": 2})
FIRST, SECOND, THIRD = STACK.data_nodes


def following(leader, *others, listed=()):
    states = {node.name: replica(node.name, leader.address, 10, 100, port=leader.port) for node in others}
    return states | {leader.name: primary(leader.name, 10, 100, tuple(node.address for node in (*others, *listed)))}


@pytest.fixture
def forgotten(monkeypatch):
    """Runs the command while the engines of the `away` nodes are silent; returns the hosts that it has forgotten."""

    def run(states, away, seconds=700, inventory=STACK):
        silent, found = {node.docker_host for node in away}, []
        engines = {name: Unreachable(name) if name in silent else object() for name in inventory.docker_hosts}
        monkeypatch.setattr(overdue_host, "clients_or_errors", lambda _: engines)
        monkeypatch.setattr(overdue_host, "observe_stack", lambda _: observed(inventory, states))
        monkeypatch.setattr(overdue_host, "seconds_down", lambda *_: seconds)
        monkeypatch.setattr(overdue_host, "forget", lambda _stack, host, **_: found.append(host))
        overdue_host.forget_if_due(SimpleNamespace(access=lambda: SimpleNamespace(inventory=inventory)))
        return found

    return run


def test_a_host_is_forgotten_after_the_grace_period(forgotten):
    assert forgotten(following(FIRST, SECOND), [THIRD], 599) == []
    assert forgotten(following(FIRST, SECOND), [THIRD], 600) == [THIRD.docker_host]


def test_a_host_that_anybody_still_hears_from_stays(forgotten):
    assert forgotten(following(FIRST, SECOND), [THIRD], None) == []
    assert forgotten(following(FIRST, SECOND, THIRD), [THIRD]) == []
    assert forgotten(following(FIRST, SECOND, listed=[THIRD]), [THIRD]) == []
    assert (
        forgotten({name: state for name, state in following(FIRST, SECOND, THIRD).items() if name != FIRST.name}, [FIRST]) == []
    )


@pytest.mark.parametrize("away", [[SECOND, THIRD], [THIRD]], ids=["two engines", "an engine and the nodes of another host"])
def test_nothing_is_done_while_a_second_host_is_missing(forgotten, away):
    with pytest.raises(Unreachable, match="may be the one that is cut off"):
        forgotten(following(FIRST), away)


@pytest.mark.parametrize(("keys", "reason"), [(10, "no replica has taken over"), (0, "no other host has the data")])
def test_no_loss_is_accepted_even_if_the_spec_accepts_it(forgotten, keys, reason):
    orphans = {node.name: replica(node.name, FIRST.address, keys, keys, up=False) for node in (SECOND, THIRD)}
    with pytest.raises(CheckFailed, match=reason):
        forgotten(orphans, [FIRST])


def test_a_schedule_without_a_grace_period_does_not_fail_silently(forgotten):
    with pytest.raises(InvalidInput, match="forget_after_seconds=10m"):
        forgotten({}, [], inventory=inventory_of("replication", **FIELDS))


@pytest.mark.parametrize(("address", "state", "expected"), [("1", "down", 90.5), ("1", "ready", None), ("2", "ready", math.inf)])
def test_the_swarm_tells_the_time_by_its_own_clock_once_it_has_a_leader(address, state, expected):
    member = {"UpdatedAt": "2026-01-01T10:00:00.000000001Z", "Status": {"State": state, "Addr": "1"}}
    electing = [{"ControlAvailable": True}]

    def info():
        swarm = electing.pop() if electing else {"ControlAvailable": True, "Cluster": {"ID": "swarm"}}
        return {"SystemTime": "2026-01-01T12:01:30.5+02:00", "Swarm": swarm}

    client = SimpleNamespace(api=SimpleNamespace(nodes=lambda: [] if electing else [member]), info=info)
    assert seconds_down(client, address) == expected


@pytest.mark.parametrize(("replicas", "is_warned"), [(1, False), (2, True)])
def test_a_grace_period_without_a_spare_host_gets_a_warning(replicas, is_warned):
    fields = {"topology": "sentinel", **FIELDS, "replicas": replicas, "healing": {"forget_after_seconds": "10m"}}
    warnings = check(spec_from_data(fields, "the spec", "shop"), "shop").warnings
    assert any("nowhere to go" in warning.located for warning in warnings) == is_warned
