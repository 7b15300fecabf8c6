"""One URL in front of a Sentinel stack. The tests share the stack, and leave it healthy."""

import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from tests.live.endpoint.plain_clients import SECONDS, Writers, client_of, node_of, primary_of
from tests.live.harness import deployed_stack, module_stack, run
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.operations.switchover import switchover
from topologies.servers.node_connections import node_client

DOWN_AFTER = 2
SPEC = {"topology": "sentinel", "endpoint": {}, "sentinel": {"down_after_seconds": DOWN_AFTER, "failover_timeout_seconds": 4}}

stack = module_stack(deployed_stack, "endpoint", SPEC)


@pytest.fixture
def access(stack):
    found = stack.access()
    stack.wait_healthy(found, SECONDS)
    yield found
    print(stack.container("endpoint").logs(timestamps=True, tail=30).decode())


def give_up_lost_writes(stack, access):
    """A former primary may have writes that no replica got. It then keeps its files, which `verify` would report."""
    stack.wait_healthy(access, SECONDS)
    stack.script("status")  # it waits until that node has judged its files
    run([sys.executable, "-m", "topologies.commands", "kept", "discard", "--accept-loss", "--stack", stack.name], stack.env).ok()


@pytest.mark.release
def test_url_leads_to_the_primary_and_read_url_to_each_replica(stack, access):
    primary = primary_of(access)
    assert node_of(client_of(stack), access) == primary
    replicas = {node.name for node in access.inventory.data_nodes} - {primary}

    def missing():
        reached = {node_of(client_of(stack, "read_url"), access) for _ in replicas}
        return "" if reached == replicas else f"reads go to {reached}"

    wait_until("both replicas", missing, SECONDS)


@pytest.mark.release
def test_a_switchover_loses_nothing_and_nobody_is_told_readonly(stack, access):
    before = primary_of(access)
    with Writers(stack) as writers:
        writers.go_on()
        switchover(access)
        writers.go_on()
        stack.wait_healthy(access, SECONDS)
    print(f"longest pause {writers.longest_pause:.3f} s, errors {dict(writers.errors)}")
    assert primary_of(access) != before
    assert set(writers.errors) <= {"ConnectionError"}
    assert not writers.lost()


@pytest.mark.release
def test_after_a_crash_new_connections_wait_for_the_successor(stack, access):
    old = stack.container(primary_of(access))
    try:
        with Writers(stack) as writers:
            writers.go_on()
            old.kill()
            writers.go_on()
        assert set(writers.errors) == {"ConnectionError"}, "those that reconnect before the endpoint notices must not hang"
        assert writers.errors.total() < 100, "without waiting, each writer would fail hundreds of times a second"
    finally:
        old.start()
    give_up_lost_writes(stack, access)


def test_a_hung_primary_loses_its_connections_and_gets_none_when_it_returns(stack, access):
    name = primary_of(access)
    client, old = client_of(stack), stack.container(name)
    with ThreadPoolExecutor() as pool:
        client.ping()
        old.pause()
        try:
            with pytest.raises(redis.ConnectionError):
                pool.submit(client.set, "never", 1).result()
        finally:
            old.unpause()
    with Writers(stack) as writers:
        stack.wait_healthy(access, SECONDS)
        writers.go_on()
    assert primary_of(access) != name
    assert not writers.errors
    assert not writers.lost()
    assert client.get("never") is None
    give_up_lost_writes(stack, access)


def test_connections_outlive_a_silent_primary_and_the_loss_of_all_sentinels(stack, access):
    client = client_of(stack, single_connection_client=True)
    connection = client.client_id()
    sentinels = [stack.container(node.name) for node in access.inventory.sentinels]
    for sentinel in sentinels:
        sentinel.kill()
    try:
        assert client.blpop("nothing", timeout=DOWN_AFTER + 1) is None
        node_client(access, access.inventory.node(primary_of(access))).client_pause((DOWN_AFTER + 1) * 1000)
        assert client.client_id() == connection
    finally:
        for sentinel in sentinels:
            sentinel.start()


def test_status_and_drift_name_a_stopped_endpoint_and_up_starts_it(stack, access):
    stack.container("endpoint").stop()
    stack.script("status").failed(ExitCode.MISSED).says("endpoint at 127.0.0.1")
    stack.script("drift").failed(ExitCode.MISSED).says("endpoint", "exited")
    stack.up().ok()
    assert node_of(client_of(stack), access) == primary_of(access)
    stack.script("drift").ok()


@pytest.mark.usefixtures("access")
@pytest.mark.release
def test_verify_checks_the_endpoint(stack):
    stack.script("verify").ok()
