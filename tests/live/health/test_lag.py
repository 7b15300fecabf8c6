"""A replica that acknowledges every second, but applies nothing, is not in sync."""

import json
import time

import pytest

from tests.live.endpoint.plain_clients import client_of, node_of
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.servers.node_connections import node_client

SPEC = {
    "topology": "replication",
    "replicas": 2,
    "endpoint": {},
    "replication": {"min_replicas_to_write": 1, "max_lag_seconds": 3},
}


@pytest.mark.release
def test_status_and_the_endpoint_know_a_replica_that_is_behind(tmp_path, pytestconfig):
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

            replica.execute_command("CLIENT", "UNPAUSE")
            stack.script("status").ok().says("2 replicas in sync")
            await_readers(current.name, behind.name)
