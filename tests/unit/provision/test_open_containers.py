"""Which containers of an earlier release an update closes to other machines, and which it leaves open."""

import pytest

from tests.existing import hosts_after, inspection_of, labels_of_release_0_7, labels_of_this_release
from tests.program.test_components import plan_of
from topologies.docker.containers.revision import is_outdated
from topologies.provision.preflight import conflicts, open_containers
from topologies.provision.preflight.open_containers import with_open_containers
from topologies.provision.preflight.update import Update
from topologies.provision.resources.backup_agent import agent_description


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


@pytest.mark.parametrize("own_labels", [labels_of_this_release, labels_of_release_0_7])
@pytest.mark.parametrize("was_closed", [False, True])
def test_an_open_backup_agent_is_replaced(own_labels, was_closed):
    plan = plan_of("standalone", backup={"schedule": "0 3 * * *"})
    old, new = (agent_description(plan, plan.config_volume, is_closed) for is_closed in (was_closed, True))
    (host,) = hosts_after(plan)
    host.inspections[old.name] = inspection_of(old, own_labels(plan, old))
    assert is_outdated(new, host) != was_closed
