"""For every field of a spec and each form of its value, a change is refused, is applied live, or passes the gate.

What a container must have is taken from the request with which Docker would create it, which the decision does not use. The
forecast must name the same nodes. `tests/live/provision/test_dry_run.py` compares it with real updates.
"""

import pytest

from tests.existing import descriptions, hosts_after, labels_of_release_0_7, labels_of_this_release
from tests.spec_changes import ELSEWHERE, STORIES
from tests.spec_forms import HOSTS, forms_by_field, plan_of, with_value
from tests.unit.provision.test_forecast import healthy_facts
from topologies.docker.containers.container_description import api_config
from topologies.docker.containers.revision import is_outdated
from topologies.plan import outputs
from topologies.provision.forecast.clients import effects
from topologies.provision.forecast.steps import Handover, Stops, Way, steps
from topologies.provision.preflight.update import Update, refusals
from topologies.provision.program import topology_args

DOCKER_UPDATES = ("Memory", "MemorySwap", "CpuShares", "RestartPolicy")
RECEIVERS = {
    "email": {"to": "a@shop.example", "sender": "b@shop.example", "server": "mail.example:25", "username": "u", "password": "p"},
    "pagerduty": {"routing_key": "key"},
    "telegram": {"bot_token": "1:token", "chat_id": 7},
}
STANDBY = {"topology": "replication", "tls": {"mode": "required"}, "network": {"address": "10.0.0.1"}}
STACKS = [
    {"topology": "sentinel", "endpoint": {}, "backup": {"schedule": "0 3 * * *", "point_in_time": True}, "monitoring": RECEIVERS},
    {"topology": "cluster", "hosts": HOSTS, "tls": {"mode": "required"}},
    {"topology": "cluster"},
    {"topology": "standalone", "engine": {"image": "own/redis:1"}, "restore_from": {"stack": "old"}, "monitoring": {}},
    STANDBY | {"standby_of": {"stack": "first"}},
    STANDBY | {"standby_of": {"stack": "first", "addresses": ["a:1"], "ca_file": "/etc/a.pem", "password_file": "/etc/a"}},
    {"topology": "standalone", "backup": {"schedule": "0 3 * * *", "repository": "s3:https://s3.example/shop"}},
]
"""Each field is valid in at least one of them."""


def fixed_settings(plan):
    """By host and container, what Docker cannot change on a container that exists."""
    settings = {}
    for host in plan.docker_hosts:
        for description in descriptions(plan, host):
            request = api_config(description)
            request["HostConfig"] = {name: value for name, value in request["HostConfig"].items() if name not in DOCKER_UPDATES}
            request.get("Healthcheck", {}).pop("Interval", None)  # existing nodes keep theirs
            settings[host, description.name] = request
    return settings


def assert_outcome(before, after, own_labels):
    """Returns the names of the containers that are replaced, or None if the change is refused."""
    update = Update(plan=after, hosts=hosts_after(before, after, own_labels=own_labels))
    loses_a_host = set(before.docker_hosts) - set(after.docker_hosts)  # `placement` or `CredentialsProvider` refuses that
    if loses_a_host or list(refusals(update)):
        return None
    old, new = fixed_settings(before), fixed_settings(after)
    changed = {name for host, name in old.keys() & new.keys() if old[host, name] != new[host, name]}
    outdated = {
        description.name
        for host in update.hosts
        for description in descriptions(after, host.docker_host)
        if is_outdated(description, host)
    }
    nodes = {node.container for node in after.nodes}
    if own_labels is labels_of_release_0_7 and before.spec.labels.keys() - after.spec.labels.keys():
        changed &= nodes | outdated  # an endpoint of those releases keeps a removed label until it is replaced
    assert outdated == changed

    former_places = {name: host for host, name in old}
    moved = {name for host, name in new if former_places.get(name, host) != host}
    args = topology_args(update)
    assert {node.container for node in after.nodes if args.is_replaced(node)} == (changed | moved) & nodes
    if own_labels is labels_of_this_release:
        assert_forecast(update, before, (changed | moved) & nodes)
    return changed


def assert_forecast(update, before, replaced):
    facts = healthy_facts(update, before)
    found = steps(facts)
    named = [name for step in found if isinstance(step, Stops) and step.way is Way.REPLACE for name in step.nodes]
    assert sorted(named) == sorted(node.name for node in update.plan.nodes if node.container in replaced)

    primaries = {node.name for node in before.primaries}.intersection(named) if update.plan.spec.replica_count else set()
    assert primaries <= {step.primary for step in found if isinstance(step, Handover) and step.is_certain}
    assert effects(facts, found) or not (named or update.shape_change.leaving)


def assert_reaches_the_convergence(before, after):
    is_same_spec = before.spec.model_dump_json() == after.spec.model_dump_json()
    assert is_same_spec or outputs.inventory(before, "", "") != outputs.inventory(after, "", "")


@pytest.mark.parametrize("path", forms_by_field())
def test_a_change_is_refused_or_applied_live_or_passes_the_gate(path):
    for fields in STACKS:
        default = plan_of(fields)
        changed = [plan for form in forms_by_field()[path] if (plan := plan_of(with_value(fields, path, form)))]
        for plan in changed:
            for own_labels in (labels_of_this_release, labels_of_release_0_7):
                assert assert_outcome(plan, plan, own_labels) == set(), "an unchanged spec replaces nothing"
                assert_outcome(default, plan, own_labels)
                assert_outcome(plan, default, own_labels)
            assert_reaches_the_convergence(default, plan)
        if any(plan.spec != default.spec for plan in changed):
            return
    pytest.fail(f"no stack of STACKS accepts another value of {path}")


def test_the_live_test_changes_every_field_that_a_test_machine_can():
    known = [path for paths in ELSEWHERE.values() for path in paths]
    known += [path for _spec, changes in STORIES.values() for change in changes for path in change.values]
    assert [field for field in forms_by_field() if not any(is_on_one_path(field, path) for path in known)] == []


def is_on_one_path(field, other):
    return f"{field}.".startswith(f"{other}.") or other.startswith(f"{field}.")


def test_a_whole_number_and_its_fraction_are_the_same_limit():
    whole, fraction = (plan_of({"topology": "standalone", "limits": {"cpus": cpus}}) for cpus in (1, 1.0))
    assert assert_outcome(whole, fraction, labels_of_this_release) == set()


@pytest.mark.parametrize(("absent", "is_refused"), [("b", True), ("d", False)])
def test_nodes_are_replaced_only_while_all_hosts_with_nodes_answer(absent, is_refused):
    drained = {"docker": "ssh://d", "address": "10.0.0.4", "drained": True}
    fields = {"topology": "cluster", "tls": "required", "hosts": HOSTS | {"d": drained}}
    before, after = plan_of(fields), plan_of(fields | {"limits": {"cpus": 1}})
    hosts = tuple(host for host in hosts_after(before, after) if host.docker_host != absent)

    update = Update(plan=after, hosts=hosts, absent_hosts=frozenset(absent))

    assert update.replaced
    assert bool(list(refusals(update))) == is_refused
