"""Hosts behind SSH that are 2 ms apart, and a standby that is 40 ms away from its source."""

import subprocess
import sys

import pytest

from tests.conftest import FIGURE
from tests.drills.drilling import journal_of, run_drill
from tests.drills.proof import SECONDS_PER_DRILL, figures, missing_proof
from tests.live.docker_hosts import ADDRESSES, ENVIRONMENT, SPEC, stack_on, three_hosts
from tests.live.harness import ROOT
from tests.live.ledger import Load, lost
from tests.live.ssh_servers import SSH_HOSTS, SshServers
from tests.live.two_sites import SOURCE, STANDBY, assert_follows, promote, two_sites
from tests.waiting import wait_until
from topologies.drills.run_drills import EARLIER_RUN

pytestmark = [pytest.mark.full, pytest.mark.timed]

HANG_SECONDS = 180
CONNECT = """
import socket, time
for _ in range(20):
    with socket.socket() as probe:
        began = time.monotonic()
        probe.connect(("{}", 2376))
        print(time.monotonic() - began)
"""


def round_trip_milliseconds():
    """From host a to host b."""
    command = ["ip", "netns", "exec", f"rt{ENVIRONMENT}-h1", sys.executable, "-c", CONNECT.format(ADDRESSES["b"])]
    return min(map(float, subprocess.check_output(command).split())) * 1000


def assert_met(stack, name, folder, record_property, *options):
    result = run_drill(stack, name, folder, "--no-up", *options, seconds=SECONDS_PER_DRILL)
    journal = journal_of(result, folder)
    record_property(FIGURE, f"{name}: {journal.result}; {figures(journal)}")
    assert missing_proof(journal) == [], result.errors
    result.ok()
    return journal


class TestHosts:
    @pytest.fixture(scope="class")
    @classmethod
    def servers(cls, tmp_path_factory):
        with three_hosts(docker_28="c") as machines, machines.far_away("abc", 1):
            assert round_trip_milliseconds() >= 2
            yield SshServers(machines, tmp_path_factory.mktemp("ssh"))

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, servers, tmp_path_factory, pytestconfig):
        spec = {**SPEC, "hosts": SSH_HOSTS, "healing": {"steady_seconds": 5}}
        with stack_on(servers.machines, "far", tmp_path_factory.mktemp("stack"), pytestconfig, spec) as made:
            made.extra_env |= servers.environment()
            made.script("hosts", "join").ok()
            made.script("up").ok()
            yield made

    def test_a_drill_for_a_lost_host_meets_its_objectives(self, servers, stack, tmp_path, record_property):
        servers.new_logins()
        options = ("--clients=6", "--rate=150", *servers.machines.power_options("lose-host"))
        journal = assert_met(stack, "lose-host", tmp_path, record_property, *options)
        reboots = 1 + sum(note.startswith(EARLIER_RUN) for note in journal.notes)
        assert sum(servers.new_logins().values()) == len(SSH_HOSTS) + reboots

    @pytest.mark.parametrize("accident", ["drop", "kill"])
    def test_up_leaves_nothing_behind_after_an_accident(self, servers, stack, accident):
        wait_until("the end of earlier commands", servers.leftovers, HANG_SECONDS)
        with subprocess.Popen([sys.executable, "scripts/up.py", "--stack", stack.name], cwd=ROOT, env=stack.env) as up:
            wait_until("Pulumi", lambda: "" if "pulumi up" in servers.leftovers() else "not yet", HANG_SECONDS, 0.02)
            if accident == "kill":
                up.kill()
            else:
                for host in SSH_HOSTS:
                    servers.drop_connections(host)
                assert up.wait() == 0
        wait_until("the end of all processes and connections", servers.leftovers, HANG_SECONDS)
        stack.script("status").ok()


def test_a_distant_standby_follows_and_takes_over(tmp_path, record_property):
    with two_sites(tmp_path, SOURCE, STANDBY, "client") as sites, sites.machines.far_away("b", 40):
        assert round_trip_milliseconds() >= 40
        assert_follows(sites, "far")
        for old, new in ((sites.source, sites.standby), (sites.standby, sites.source)):
            with Load(old.access(), f"to-{new.name}") as load:
                load.wait_for(200)
                promote(new)
            assert lost(new.access(), load.ledger) == []
            sites.wait_in_sync()
        assert_met(sites.source, "lose-site", tmp_path / "report", record_property)
