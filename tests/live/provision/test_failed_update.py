"""`--continue-on-error` does not carry a rolling replacement past a node that must stay."""

import time

from tests.live.harness import deployed_stack
from topologies.docker.containers.node_containers import SHORT_RUN_SECONDS
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.process import signal_server
from topologies.servers.application_client import application_client

SPEC = {"topology": "cluster", "replicas": 0, "persistence": {"policy": "none"}}
KEY_OF_FIRST_SHARD = "b"


def test_a_refusal_is_a_sentence_and_later_nodes_and_the_outputs_stay(tmp_path, pytestconfig):
    with deployed_stack("failed", SPEC, tmp_path, pytestconfig) as stack:
        with application_client(stack.access()) as client:
            client.set(KEY_OF_FIRST_SHARD, "only in memory")
        outputs = stack.outputs()
        nodes = {node.name: stack.container(node.name).id for node in stack.access().inventory.nodes}
        inventory = stack.access().inventory
        time.sleep(SHORT_RUN_SECONDS)  # otherwise the hang would look like a failed start
        signal_server(StackContainers(inventory), inventory.node("node-1-1"), "STOP")  # so only its gate can refuse
        stack.configure(**{"limits.processes": "999"})

        result = stack.up("--continue-on-error").failed().says("Nothing was replaced", "the update stops here")

        assert "Traceback" not in result.text
        assert {name: stack.container(name).id for name in nodes} == nodes
        assert stack.outputs() == outputs
