"""A running stack gets other published ports, or another subnet."""

import time
from pathlib import Path

import pytest

from tests.live.harness import throw_away_stack
from tests.live.ledger import fill, lost
from topologies.docker.containers.node_containers import SHORT_RUN_SECONDS
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.process import signal_server
from topologies.errors import ExitCode

pytestmark = pytest.mark.full


def test_nodes_with_copies_change_their_ports_one_by_one(tmp_path: Path) -> None:
    with throw_away_stack("ports", {"topology": "replication", "replicas": 1}, tmp_path) as stack:
        stack.up().ok()
        before = stack.access()
        written = fill(before, "kept", 200)
        port_base = min(node.host_port for node in before.inventory.nodes) + 300
        stack.configure(**{"network.port_base": str(port_base)})
        stack.up().ok()
        after = stack.access()
        assert min(node.host_port for node in after.inventory.nodes) >= port_base
        assert not lost(after, written)
        stack.configure(**{"network.publish": "false"})
        stack.up().ok()
        assert not lost(stack.access(), written)


def test_the_only_copy_in_memory_is_not_given_up_for_other_ports_or_limits_or_a_lost_state(tmp_path: Path) -> None:
    with throw_away_stack("ports", {"topology": "standalone", "persistence": {"policy": "none"}}, tmp_path) as stack:
        stack.up().ok()
        access = stack.access()
        written = fill(access, "kept", 200)
        node, containers = access.inventory.node("node-1"), StackContainers(access.inventory)
        time.sleep(SHORT_RUN_SECONDS)  # otherwise the hang would look like a failed start
        signal_server(containers, node, "STOP")
        stack.configure(**{"limits.processes": "5000"})
        stack.up().failed().says("node-1 runs but does not answer", "Nothing was replaced")
        signal_server(containers, node, "CONT")
        assert not lost(access, written)
        stack.configure(**{"network.publish": "false"})
        stack.up().failed().says("would lose its 200 keys")
        assert not lost(access, written)
        stack.configure(**{"network.publish": "true", "network.subnet": "10.249.77.0/24"})
        stack.up().failed().says("keep their addresses")
        assert not lost(access, written)
        stack.pulumi("stack", "rm", "--force", "--yes", "--preserve-config", "--stack", stack.name).ok()
        stack.script("up").failed(ExitCode.MISSED).says("state is older")
        (stack.folder / "passphrase").write_text("one that does not open the stack's copy of its state")
        for name in ("up", "down"):
            stack.script(name).failed(ExitCode.MISSED).says("node-1 has keys in memory alone", "Nothing was removed")
        assert not lost(access, written)
