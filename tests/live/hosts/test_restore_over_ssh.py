"""A Sentinel stack on three hosts is restored over SSH, also after a host has failed during the transfer."""

import os
import signal

import pytest

from tests.live.backup.test_restore_closing import restore_until
from tests.live.docker_hosts import number_of, stack_on
from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.ssh_servers import SSH_HOSTS, SshServers
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.full

SPEC = {"topology": "sentinel", "replicas": 1, "tls": "required", "hosts": SSH_HOSTS, "memory": {"maxmemory": "128mb"}}
LARGE_VALUES = 40


@pytest.fixture(scope="module")
def servers(machines, tmp_path_factory):
    return SshServers(machines, tmp_path_factory.mktemp("ssh"))


@pytest.fixture(scope="module")
def stack(machines, servers, request, tmp_path_factory):
    with stack_on(machines, "ssh", tmp_path_factory.mktemp("stack"), request.config, SPEC) as made:
        made.extra_env |= servers.environment()
        made.script("hosts", "join").ok()
        made.script("up").ok()
        yield made


@pytest.fixture(scope="module")
def backed_up(stack):
    ledger = fill(stack.access(), "backed-up", 100)
    with application_client(stack.access()) as client:
        for number in range(LARGE_VALUES):
            client.set(f"large:{number}", os.urandom(1 << 20))
    wait_until_durable(stack.access())
    stack.script("backup", "create").ok()
    return ledger


def test_a_dropped_connection_replaces_nothing_and_the_same_command_works(stack, machines, servers, backed_up):
    access = stack.access()
    later = fill(access, "later", 10)

    def drop_all(restore):
        restore.send_signal(signal.SIGSTOP)
        for host in machines.hosts:
            servers.drop_connections(host)
        restore.send_signal(signal.SIGCONT)

    code, output = restore_until(stack, " MiB ", drop_all)
    assert code == ExitCode.UNREACHABLE, output
    assert (lost(access, later), observe_stack(access).closed_nodes) == ([], ())

    stack.script("restore", "--accept-loss").ok()
    assert (lost(access, backed_up), lost(access, later)) == ([], list(later.acknowledged))
    stack.script("status").ok()


@pytest.mark.usefixtures("backed_up")
def test_nothing_is_closed_while_a_host_with_only_a_sentinel_is_away(stack, machines):
    access = stack.access()
    later = fill(access, "later", 10)
    (host,) = set(machines.hosts) - {node.docker_host for node in access.inventory.data_nodes}
    machines.tell("lose", str(number_of(host)))

    stack.script("restore", "--accept-loss").failed(ExitCode.UNREACHABLE).says(f"hosts forget {host}")

    assert (lost(access, later), observe_stack(access).closed_nodes) == ([], ())
    machines.tell("restart", str(number_of(host)))
    stack.script("up").ok()
