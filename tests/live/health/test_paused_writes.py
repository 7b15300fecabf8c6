"""`status` is not ok while a primary holds writes back."""

import json

import pytest

from tests.live.sandboxes import running_stack
from topologies.errors import ExitCode
from topologies.servers.node_connections import node_client


@pytest.mark.parametrize(
    "spec",
    [
        pytest.param({"topology": "replication", "replicas": 1}, id="replication"),
        pytest.param({"topology": "standalone", "engine": {"version": "7.0"}}, id="redis-7.0", marks=pytest.mark.full),
        pytest.param(
            {"topology": "cluster", "replicas": 0, "engine": {"name": "valkey", "version": "9.1"}},
            id="valkey-cluster",
            marks=pytest.mark.full,
        ),
    ],
)
def test_a_pause_is_a_problem_until_it_ends_and_the_trial_write_changes_nothing(spec, tmp_path, pytestconfig):
    with running_stack("paused", spec, tmp_path, pytestconfig) as stack:
        access = stack.access()
        node = access.inventory.data_nodes[0]
        with node_client(access, node) as primary:
            primary.execute_command("CLIENT", "PAUSE", 60_000, "WRITE")
            status = json.loads(stack.script("status", "--json").failed(ExitCode.MISSED).output)
            assert [(problem["kind"], problem["nodes"]) for problem in status["problems"]] == [("paused", [node.name])]
            assert status["advice"] == []

            primary.execute_command("CLIENT", "UNPAUSE")
            stack.script("status").ok()
            assert (primary.dbsize(), primary.info("persistence")["rdb_changes_since_last_save"]) == (0, 0)
