"""A cluster on three Docker hosts heals without a person."""

import json
import re
import shlex
import subprocess
import time

import pytest

from tests.live.docker_hosts import FAILOVER_SECONDS, HOSTS, SPEC, stack_on
from tests.live.harness import ROOT, run
from tests.live.ledger import Load, fill, lost, wait_until_durable
from tests.live.shown_output import examples_in, missing_lines
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.health.diagnosing.guarantees import host_loss_problems
from topologies.health.observing.observation import observe_stack
from topologies.operations.switchover import switchover
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.servers.announcements import announced_operation

pytestmark = pytest.mark.full
STEADY_SECONDS, HANG_SECONDS = 5, 150


@pytest.fixture(scope="module")
def stack(machines, tmp_path_factory, pytestconfig):
    spec = {**SPEC, "healing": {"steady_seconds": STEADY_SECONDS, "forget_after_seconds": "30s"}}
    with stack_on(machines, "healing", tmp_path_factory.mktemp("stack"), pytestconfig, spec) as made:
        made.script("hosts", "join").ok()
        made.script("up").ok()
        yield made


def exposure(access):
    return "; ".join(problem.text for problem in host_loss_problems(observe_stack(access), access.inventory))


def wait_until_safe(stack, access):
    stack.wait_healthy(access, HANG_SECONDS)
    wait_until("a safe layout", lambda: exposure(access), HANG_SECONDS, 0.5)


def cut_power(stack, machines, access, host):
    """Returns when replicas have replaced the host's primaries."""
    primaries = [node.name for node in observe_stack(access).nodes if node.is_primary]
    machines.tell("lose", str(list(HOSTS).index(host) + 1))
    for name in primaries:
        if access.inventory.node(name).docker_host == host:
            stack.wait_promoted(access, name, FAILOVER_SECONDS)


def spreader_logs(stack, host):
    command = ["docker", "-H", HOSTS[host]["docker"], "logs", f"redis-{stack.name}-spreader-{host}"]
    return run(command, stack.env).ok().text


def check_primaries_are_spread_without_a_loss_but_not_during_an_operation(stack):
    access = stack.access()
    with Load(access, "spread", pause=0.02) as load:
        with announced_operation(access):
            switchover(access, shard=1)
            time.sleep(2 * STEADY_SECONDS)
            assert "2 of 3 primaries" in exposure(access)
        wait_until_safe(stack, access)
    assert lost(access, load.ledger) == []
    assert sum(spreader_logs(stack, host).count(" -> ") for host in HOSTS) == 1


def check_a_host_gets_its_primary_back_after_a_restart_and_later_after_a_flap(stack, machines):
    access = stack.access()
    cut_power(stack, machines, access, "a")
    machines.tell("restart", "1")
    wait_until_safe(stack, access)
    time.sleep(STEADY_SECONDS)  # the host serves for a moment, and its primary records how far its files reach
    cut_power(stack, machines, access, "a")
    machines.tell("restart", "1")
    stack.wait_healthy(access, HANG_SECONDS)
    time.sleep(3 * STEADY_SECONDS)
    assert "2 of 3 primaries" in exposure(access)
    assert "host a has flapped" in spreader_logs(stack, "b")
    stack.script("hosts", "spread").ok()


def check_the_crontab_line_starts_a_container_whose_start_has_failed_and_no_other(stack, machines):
    for name in ("holder", "failed", "stopped"):
        port = [] if name == "stopped" else ["--publish", "9000:9000"]
        machines.docker(
            "a", "create", "--name", name, *port, f"--label=redis-topologies.stack={stack.name}-x", CLIENT_IMAGE, "sleep", "600"
        )
        machines.docker("a", "start", name)
        machines.docker("a", "kill", name)
    machines.docker("a", "start", "holder")
    with pytest.raises(subprocess.CalledProcessError):
        machines.docker("a", "start", "failed")
    machines.docker("a", "rm", "--force", "holder")
    machines.tell("cron", "1")
    assert {"failed", "stopped"}.intersection(machines.names("a", "container")) == {"failed"}
    machines.docker("a", "rm", "--force", "failed", "stopped")


def check_nothing_is_forgotten_by_a_machine_that_is_cut_off(stack):
    stack.script("hosts", "forget", "--if-due").ok().says("nothing is due")
    addresses = [host["address"] for host in HOSTS.values()]
    try:
        subprocess.run(["ip", "route", "add", "unreachable", addresses[2]], check=True)
        stack.script("hosts", "forget", "--if-due").ok().says("the other hosts have not lost it")
        subprocess.run(["ip", "route", "add", "unreachable", addresses[1]], check=True)
        stack.script("hosts", "forget", "--if-due").failed(ExitCode.UNREACHABLE).says("hosts b and c do not answer")
    finally:
        for address in addresses[1:]:
            subprocess.run(["ip", "route", "del", "unreachable", address], check=False)


def check_the_nodes_of_a_host_that_stays_away_are_recreated_and_the_host_can_return(stack, machines):
    access = stack.access()
    ledger, said = fill(access, "away"), []
    wait_until_durable(access)
    cut_power(stack, machines, access, "c")

    def not_yet():
        said.append(stack.script("hosts", "forget", "--if-due").ok().text)
        return "" if "for more than 30 s" in said[-1] else said[-1]

    wait_until("the end of the grace period", not_yet, HANG_SECONDS, 1)
    examples = examples_in(ROOT / "docs/guide/lost-host.md")
    (shown,) = (example.shown for example in examples if "--if-due" in example.commands[0])
    assert missing_lines(shown.replace("10 min", "30 s"), "\n".join(said)) == []
    assert set(stack.access().inventory.docker_hosts) == {"a", "b"}
    machines.tell("restart", "3")
    stack.script("status").ok().says("only another host can change that")
    stack.script("hosts", "forget", "--if-due").ok().says("nothing is due")
    (advice,) = (
        text for text in json.loads(stack.script("status", "--json").ok().output)["warnings"] if "host c is back" in text
    )
    assert lost(stack.access(), ledger) == []
    for command in re.findall(r"`([^`]+)`", advice):
        run(shlex.split(command), stack.env).ok()
    assert set(stack.access().inventory.docker_hosts) == set(HOSTS)
    assert "is back" not in stack.script("status").ok().text
    assert lost(stack.access(), ledger) == []


@pytest.mark.separate(seconds=300)
def test_a_cluster_heals_after_each_accident_of_its_hosts(stack, machines):
    check_primaries_are_spread_without_a_loss_but_not_during_an_operation(stack)
    check_a_host_gets_its_primary_back_after_a_restart_and_later_after_a_flap(stack, machines)
    check_the_crontab_line_starts_a_container_whose_start_has_failed_and_no_other(stack, machines)
    check_nothing_is_forgotten_by_a_machine_that_is_cut_off(stack)
    check_the_nodes_of_a_host_that_stays_away_are_recreated_and_the_host_can_return(stack, machines)
