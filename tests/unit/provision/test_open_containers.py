"""Which containers of an earlier release an update closes to other machines, and which it leaves open."""

import pytest

from tests.existing import hosts_after
from tests.program.test_components import plan_of
from topologies.provision.preflight import conflicts, open_containers
from topologies.provision.preflight.open_containers import with_open_containers
from topologies.provision.preflight.update import Update


def update_of(before, after, is_deployed=False):
    old, new = plan_of("replication", replicas=1, **before), plan_of("replication", replicas=1, is_exposed=True, **after)
    (host,) = hosts_after(old, new)
    return with_open_containers(Update(plan=new, hosts=(host,)), {host.docker_host: None}, is_deployed)


@pytest.fixture(autouse=True)
def first_node_has_the_only_copy(monkeypatch):
    monkeypatch.setattr(open_containers, "only_copies", lambda *_: ["redis-shop-node-1"])


def test_up_leaves_only_a_node_with_the_only_copy():
    update = update_of({"endpoint": {}}, {"endpoint": {}})
    assert (update.plan.left_open, update.replaced) == (("redis-shop-node-1",), {"redis-shop-node-2"})


def test_other_commands_replace_nothing():
    update = update_of({"endpoint": {}}, {"endpoint": {}}, is_deployed=True)
    assert (len(update.plan.left_open), update.replaced) == (3, frozenset())


def test_a_node_that_must_be_replaced_anyway_is_closed():
    update = update_of({}, {"labels": {"team": "shop"}})
    assert (update.plan.left_open, len(update.replaced)) == ((), 2)


@pytest.mark.parametrize("was_closed", [False, True])
def test_a_login_without_a_password_waits_until_all_servers_are_closed(was_closed):
    old = plan_of("replication", replicas=2, endpoint={}, is_exposed=was_closed)
    new = plan_of("replication", replicas=1, endpoint={}, is_exposed=True, passwordless_login=True)
    found = [str(problem) for problem in conflicts.problems(new, *hosts_after(old, new))]
    listed = "connect to redis-shop-node-1, redis-shop-node-2, redis-shop-endpoint, redis-shop-node-3"
    assert [listed in problem for problem in found] == ([] if was_closed else [True])


def test_a_stack_for_other_machines_keeps_its_containers():
    public = {"network": {"address": "192.0.2.7"}, "tls": {"mode": "required"}}
    update = update_of(public, public)
    assert (update.plan.sysctls, update.replaced) == ({}, frozenset())
