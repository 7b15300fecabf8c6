"""A cluster on three Docker hosts: the loss of one costs a failover, and the others can be changed meanwhile."""

import json
from collections.abc import Iterator

import pytest

from tests.live.docker_hosts import FAILOVER_SECONDS, HOSTS, MOST_LOST, SPEC, Machines, stack_on
from tests.live.harness import Stack, engine, run_infra
from tests.live.ledger import Load, lost
from tests.live.monitored import command
from tests.waiting import wait_until
from topologies.errors import ExitCode

BACK_SECONDS = 90
MOST_FAILURES = 3
"""Of `verify` while a host is down: the host, what that means now, and that the loss of another one may stop failovers."""

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def stack(machines: Machines, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with stack_on(machines, "hosts", tmp_path_factory.mktemp("stack"), request.config) as made:
        yield made


def check_up_asks_for_a_common_swarm_first(stack: Stack) -> None:
    stack.script("hosts", "check").failed(ExitCode.MISSED).says("the hosts have no common swarm")
    stack.script("up").failed().says("the hosts need a common swarm for their network", "redis-topologies hosts join")


def check_live_restore_is_named_beforehand_and_its_remedy_works(stack, machines):
    def switch(is_on):
        machines.reload("a", {"live-restore": is_on})
        shown = ("info", "--format={{json .LiveRestoreEnabled}}")
        wait_until("the reload", lambda: "" if json.loads(machines.docker("a", *shown)) is is_on else "not yet", 30)

    switch(True)
    try:
        stack.script("hosts", "check").failed(ExitCode.MISSED).says("a: its Docker engine uses live-restore", "reload docker")
        stack.script("hosts", "join").failed(ExitCode.MISSED).says("host a cannot be in a swarm", "live-restore")
    finally:
        switch(False)


def check_one_command_joins_the_hosts_and_one_brings_the_stack_up(stack: Stack) -> None:
    stack.script("hosts", "join").ok().says("all hosts are in one swarm")
    stack.script("up").ok()
    stack.script("hosts", "check").ok().says("all hosts are ready")
    assert stack.containers() == [], "nothing runs on the engine of this environment"
    unchanged = stack.up("--refresh").ok()
    assert "created" not in unchanged.text and "replaced" not in unchanged.text


def check_status_and_verify_find_everything_as_declared(stack: Stack) -> None:
    stack.script("status").ok().says("ok: 3 shards serve all 16384 slots")
    result, counts = run_infra(stack)
    result.ok()
    assert counts.others == 0, counts


def check_a_host_with_nodes_does_not_leave_the_spec(stack: Stack) -> None:
    for hosts, reason in (
        ({"b": HOSTS["b"], "c": HOSTS["c"], "d": HOSTS["a"]}, "host a is not in the spec any more and still has nodes"),
        ({}, "a stack cannot change between one Docker engine and several hosts in place"),
    ):
        stack.write_spec({**SPEC, "hosts": hosts})
        stack.preview().failed().says(reason)
    stack.write_spec(SPEC)


def check_the_loss_of_a_host_costs_a_failover_and_the_others_can_be_changed(stack: Stack, machines: Machines) -> None:
    access = stack.access()
    primary = next(node for node in access.inventory.data_nodes if node.docker_host == "b" and node.role == "primary")
    with Load(access, "lose-host") as load:
        load.wait_for(200)
        machines.tell("lose", "2")
        stack.wait_promoted(access, primary.name, FAILOVER_SECONDS)
        load.wait_for(len(load.ledger.acknowledged) + 300)
        stack.script("status").failed(ExitCode.MISSED).says("no node on host b answers")
        checked = stack.script("verify").failed(ExitCode.MISSED).says("neither the nodes on host b")
        assert checked.text.count("FAILED ") <= MOST_FAILURES, checked.text
        stack.write_spec({**SPEC, "memory": {"maxmemory": "65mb"}})
        stack.script("up").failed(ExitCode.MISSED).says("host b is left as it is", "maxmemory set live on node-1-1")
        machines.tell("restart", "2")
        stack.script("up").ok().says("maxmemory set live on")
        stack.wait_healthy(access, BACK_SECONDS)
    missing = lost(access, load.ledger)
    assert len(missing) <= MOST_LOST, f"{len(missing)} of {len(load.ledger.acknowledged)} acknowledged writes are gone"
    command(stack, "kept", "merge").ok()  # the lost primary may have kept its last writes, which `status` would report


def check_primaries_that_have_gathered_on_a_host_are_told_and_spread_again(stack: Stack) -> None:
    stack.script("status").failed(ExitCode.MISSED).says("has 2 of 3 primaries, so its loss would stop all failovers")
    stack.script("hosts", "spread").ok().says("the primaries are spread evenly, after 1 switchover")
    assert "its loss would stop" not in stack.script("status").ok().text


def check_down_removes_the_stack_from_every_host(stack: Stack, machines: Machines) -> None:
    stack.script("down", "--data", "delete").ok()
    for host in HOSTS:
        assert machines.names(host, "container", "--all") + machines.names(host, "volume") == []
    assert engine().networks.list(names=[f"redis-{stack.name}"]) == []


@pytest.mark.separate(seconds=180)
def test_the_life_of_a_cluster_on_three_hosts(stack, machines):
    check_up_asks_for_a_common_swarm_first(stack)
    check_live_restore_is_named_beforehand_and_its_remedy_works(stack, machines)
    check_one_command_joins_the_hosts_and_one_brings_the_stack_up(stack)
    check_status_and_verify_find_everything_as_declared(stack)
    check_a_host_with_nodes_does_not_leave_the_spec(stack)
    check_the_loss_of_a_host_costs_a_failover_and_the_others_can_be_changed(stack, machines)
    check_primaries_that_have_gathered_on_a_host_are_told_and_spread_again(stack)
    check_down_removes_the_stack_from_every_host(stack, machines)
