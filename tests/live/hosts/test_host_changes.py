"""Nodes move to other Docker hosts: from one that is emptied, to one that returns, and from one that never does."""

import time
from collections.abc import Iterator

import pytest

from tests.live.docker_hosts import FAILOVER_SECONDS, HOSTS, Machines, stack_on
from tests.live.following import follow
from tests.live.harness import Stack
from tests.live.ledger import Load, fill, lost
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet

RETURN_SECONDS = 10
"""Time for containers of a forgotten host to try to join."""

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def stack(machines: Machines, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with stack_on(machines, "moves", tmp_path_factory.mktemp("stack"), request.config) as made:
        follow(Remedy.JOIN_HOSTS, made.script("up").failed(), made.env).ok()
        made.script("up").ok()
        yield made


def test_a_host_is_emptied_and_gets_its_share_back_and_down_keeps_the_new_places(stack: Stack, machines: Machines) -> None:
    with Load(stack.access(), "drain") as load:
        load.wait_for(200)
        refusal = stack.script("hosts", "forget", "a").failed(ExitCode.MISSED).says("host a is not lost")
        follow(Remedy.DRAIN_HOST, refusal, stack.env).ok()
        assert {node.docker_host for node in stack.access().inventory.nodes} == {"b", "c"}
        assert machines.names("a", "container", "--all") == [f"redis-{stack.name}-carrier"]
        stack.script("hosts", "resume", "a").ok()
    access = stack.access()
    assert {node.docker_host for node in access.inventory.nodes} == set(HOSTS)
    assert lost(access, load.ledger) == []

    ledger = fill(stack.access(), "down")
    places = {node.name: node.docker_host for node in stack.access().inventory.nodes}
    stack.script("down").ok()
    stack.script("up").ok()
    assert {node.name: node.docker_host for node in stack.access().inventory.nodes} == places
    assert lost(stack.access(), ledger) == []


def test_a_backup_brings_back_what_was_deleted(stack: Stack) -> None:
    access = stack.access()
    before = fill(access, "backup")
    stack.script("backup", "create").ok()
    with Fleet(access) as fleet:
        fleet.each(lambda link: link.ask("FLUSHALL"), [node.name for node in observe_stack(access).nodes if node.is_primary])
    assert len(lost(access, before)) == len(before.acknowledged)
    stack.script("restore", "--accept-loss").ok().says("restored backup")
    assert lost(access, before) == []


def test_the_nodes_of_a_host_that_never_returns_are_made_anew_and_the_old_ones_stay_out(stack: Stack, machines: Machines) -> None:
    access = stack.access()
    before = fill(access, "forget")
    there = [node.name for node in access.inventory.data_nodes if node.docker_host == "c"]
    primaries = [node.name for node in observe_stack(access).nodes if node.is_primary and node.name in there]
    machines.tell("lose", "3")
    for primary in primaries:
        stack.wait_promoted(access, primary, FAILOVER_SECONDS)
    follow(Remedy.FORGET_HOST, stack.script("hosts", "drain", "a").failed(ExitCode.UNREACHABLE), stack.env).ok()
    stack.script("status").ok()
    stack.script("rotate", "passwords", "--grace", "1s").ok()  # a host that is off does not hinder it
    machines.tell("restart", "3")
    time.sleep(RETURN_SECONDS)
    access = stack.access()
    status = stack.script("status").ok().says("host c is back")
    assert lost(access, before) == []

    follow(Remedy.DOCKER, status, stack.env, having="rm").ok()
    follow(Remedy.DELETE_VOLUMES, status, stack.env).ok()
    follow(Remedy.DOCKER, status, stack.env, having="leave").ok().says("left the swarm")
    follow(Remedy.JOIN_HOSTS, status, stack.env).ok()
    follow(Remedy.RESUME_HOST, status, stack.env).ok()
    access = stack.access()
    assert {node.docker_host for node in access.inventory.nodes} == set(HOSTS)
    assert lost(access, before) == []
