"""Valkey ignores a replica for good if it has seen that node as an empty primary with a higher epoch. Convergence ends that."""

import re
from contextlib import closing
from pathlib import Path

from tests.live.harness import engine
from tests.live.sandboxes import running_stack
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.converge import converge
from topologies.servers.node_connections import Link


def test_the_primary_takes_a_higher_epoch(tmp_path):
    with running_stack("ignored", {"topology": "cluster", "engine": {"name": "valkey", "version": "9.1"}}, tmp_path) as stack:
        access = stack.access()
        seen = observe_stack(access)
        primary, replica = (seen.of(name).cluster.my_id for name in ("node-1-1", "node-1-2"))
        highest = seen.of("node-3-2").cluster.current_epoch
        with closing(Link(access, access.inventory.node("node-1-1"))) as link:
            shard = link.ask("CLUSTER", "MYSHARDID")
        observer = stack.container("node-3-2")
        observer.stop()
        file = Path(engine().api.inspect_volume(access.inventory.node("node-3-2").volume)["Mountpoint"], "nodes.conf")
        lines = [line.split(" ") for line in file.read_text().splitlines()]
        for words in lines:
            if words[0] in (primary, replica):  # a node of a new cluster may not have learned their shard yet
                words[1] = re.sub(r"shard-id=\w+", f"shard-id={shard}", words[1])
            if words[0] == replica:  # as if it had learned the replica's shard before its role
                words[2:4], words[6] = ["master", "-"], str(highest)
        file.write_text("".join(" ".join(words) + "\n" for words in lines))
        observer.start()

        assert "node-1-1 takes a higher epoch than its replicas had" in converge(access).changes
        assert b"Ignore stale message" in observer.logs()
        assert not observe_stack(access).of("node-3-2").cluster.knows(replica).is_primary
