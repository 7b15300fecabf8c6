"""A replica that acknowledges every second, but applies nothing, is not in sync."""

import json
import time

import pytest

from tests.live.endpoint.plain_clients import client_of, node_of
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.drills.steady_state import require_steady
from topologies.errors import CheckFailed, ExitCode
from topologies.operations.converge import wait_until_settled
from topologies.operations.converge.replacement_gate import await_turn
from topologies.servers.node_connections import node_client

SPEC = {
    "topology": "replication",
    "replicas": 2,
    "endpoint": {},
    "replication": {"min_replicas_to_write": 1, "max_lag_seconds": 3},
}


def check_that_drills_and_gates_wait(access, behind, monkeypatch):
    with pytest.raises(CheckFailed, match=f"{behind.name} is more than 3 s behind"):
        require_steady(access)
    monkeypatch.setattr(wait_until_settled, "PATIENCE_SECONDS", 1)
    with pytest.raises(CheckFailed, match=f"{behind.name} is lagging"):
        await_turn(access, access.inventory.data_nodes[0].name, print)


@pytest.mark.release
def test_status_and_the_endpoint_know_a_replica_that_is_behind(tmp_path, pytestconfig, monkeypatch):
    with running_stack("lag", SPEC, tmp_path, pytestconfig) as stack:
        access = stack.access()
        primary, current, behind = access.inventory.data_nodes

        def await_readers(*expected):
            def missing():
                reached = {node_of(client_of(stack, "read_url"), access) for _ in range(4)}
                return "" if reached == set(expected) else f"reads go to {reached}"

            wait_until("the readers", missing, 15)

        with node_client(access, behind) as replica, node_client(access, primary) as writer:
            replica.execute_command("CLIENT", "PAUSE", 120_000, "WRITE")
            writer.set("key", "value")
            time.sleep(5)
            assert all(writer.info("replication")[name]["lag"] <= 1 for name in ("slave0", "slave1"))

            status = json.loads(stack.script("status", "--json").failed(ExitCode.MISSED).output)
            assert [(problem["kind"], problem["nodes"]) for problem in status["problems"]] == [("lagging", [behind.name])]
            assert [node["health"] for node in status["nodes"]] == ["ok", "ok", "lagging"]
            await_readers(current.name)
            check_that_drills_and_gates_wait(access, behind, monkeypatch)

            replica.execute_command("CLIENT", "UNPAUSE")
            stack.script("status").ok().says("2 replicas in sync")
            await_readers(current.name, behind.name)


def test_a_replica_does_not_leave_while_the_other_one_is_behind(make):
    stack = make({"topology": "replication", "replicas": 2, "replication": {"max_lag_seconds": 3}})
    access = stack.access()
    primary, behind, _ = access.inventory.data_nodes
    with node_client(access, behind) as replica, node_client(access, primary) as writer:
        replica.execute_command("CLIENT", "PAUSE", 120_000, "WRITE")
        writer.set("key", "value")
        stack.script("up", "--yes", "--set", "replicas=1").failed().says("without any synced replica")
        replica.execute_command("CLIENT", "UNPAUSE")
    stack.script("up", "--yes", "--set", "replicas=1").ok()
