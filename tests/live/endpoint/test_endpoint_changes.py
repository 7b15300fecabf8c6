"""The endpoint of a replication with TLS, through the changes of a stack's life."""

import sys

import pytest

from tests.live.endpoint.plain_clients import SECONDS, Writers, client_of, node_of, primary_of, undisturbed_subscriber
from tests.live.harness import deployed_stack, module_stack, run
from topologies.operations import switchover
from topologies.servers.node_connections import Fleet
from topologies.util.waiting import wait_until

pytestmark = pytest.mark.full

SPEC = {"topology": "replication", "replicas": 1, "tls": "required"}

stack = module_stack(deployed_stack, "endpoint", {**SPEC, "endpoint": {}})


def check_one_line_adds_an_endpoint_and_replaces_no_node(stack):
    before = {container.id for container in stack.containers() if container.status == "running"}
    stack.write_spec({**SPEC, "endpoint": {}})
    stack.up().ok()
    assert before < {container.id for container in stack.containers()}
    stack.script("verify").ok()


def check_the_url_follows_a_switchover_and_a_handover_without_readonly(stack):
    access, url = stack.access(), stack.script("connection", "--url").ok().output
    with Writers(stack) as writers:
        writers.go_on()
        stack.script("switchover").ok()
        writers.go_on()
        assert node_of(client_of(stack), access) == "node-2"
        stack.container("node-2").restart()
        writers.go_on()
    print(f"longest pause {writers.longest_pause:.3f} s, errors {dict(writers.errors)}")
    assert primary_of(access) == "node-1"
    assert set(writers.errors) <= {"ConnectionError"}
    assert not writers.lost()
    assert stack.script("connection", "--url").ok().output == url


def check_scaling_and_adding_sentinels_close_no_connection(stack):
    with undisturbed_subscriber(stack):
        stack.write_spec({**SPEC, "endpoint": {}, "topology": "sentinel", "replicas": 2})
        stack.up().ok()
    access = stack.access()
    replicas = {"node-1", "node-2", "node-3"} - {primary_of(access)}
    assert {node_of(client_of(stack, "read_url"), access) for _ in range(2)} == replicas


def check_the_endpoint_follows_the_sentinels_that_were_added(stack):
    old = stack.container(primary_of(stack.access()))
    old.kill()
    assert client_of(stack).set("after-the-crash", 1)
    old.start()
    stack.wait_healthy(stack.access(), SECONDS)


def test_an_endpoint_is_added_and_follows_the_changes_of_its_stack(make):
    stack = make(SPEC)
    check_one_line_adds_an_endpoint_and_replaces_no_node(stack)
    check_the_url_follows_a_switchover_and_a_handover_without_readonly(stack)
    check_scaling_and_adding_sentinels_close_no_connection(stack)
    check_the_endpoint_follows_the_sentinels_that_were_added(stack)


@pytest.mark.parametrize("is_demoted", [False, True], ids=["two primaries", "after the demotion"])
def test_up_ends_a_switchover_that_died_and_loses_nothing(stack, monkeypatch, is_demoted):
    access, demote = stack.access(), switchover.demote
    (name,) = {"node-1", "node-2"} - {primary_of(access)}

    def die(*arguments, **options):
        if is_demoted:
            demote(*arguments, **options)
        raise SystemExit

    monkeypatch.setattr(switchover, "demote", die)
    with Writers(stack) as writers, Fleet(access) as fleet:
        writers.go_on()
        client_of(stack).set("brief", 1, px=500)
        with pytest.raises(SystemExit):
            switchover.switchover(access)
        successor = fleet.links[name]
        wait_until("a key to expire on the successor", lambda: "it exists" if successor.ask("EXISTS", "brief") else "", SECONDS)
        stack.script("status").failed().says(f"{name} takes no writes until its peers agree")
        stack.script("switchover", "--to", name).failed()
        stack.up().ok()
        writers.go_on()
    assert not writers.lost()
    if not is_demoted:  # the successor has kept its files, because the expiry is not in the primary's history
        run([sys.executable, "-m", "topologies.commands", "kept", "merge", "--stack", stack.name], stack.env).ok()
    stack.script("status").ok()
