"""A primary of Valkey that was replaced while it imported slots starts as a replica (topologies/node/open_imports.sh)."""

import pytest

from tests.unit.node.test_newer_copy import ME, SECOND, THIRD, Node

OTHERS = f"source {THIRD}:6379@16379 master - 0 1 2 connected 8001-16383\nvars currentEpoch 3 lastVoteEpoch 0\n"
MARKS = " [8001-<-source] [8002-<-source]"
PROMOTED = (
    f"second {SECOND}:6379@16379 myself,master - 0 0 7 connected 0-8002\nme {ME}:6379@16379 master,fail - 0 1 3 connected\n"
)


def saved(slots):
    return (
        f"me {ME}:6379@16379,,shard-id=s myself,master - 0 0 3 connected{slots}\n"
        f"second {SECOND}:6379@16379,,shard-id=s slave me 0 1 3 connected\n"
        f"sibling 10.0.0.14:6379@16379 slave me 0 1 3 connected\n{OTHERS}"
    )


def started_with(folder, nodes_conf, view, engine="valkey"):
    node = Node(folder)
    node.write("data/nodes.conf", nodes_conf)
    node.write(f"{SECOND}.CLUSTER.NODES", view)
    node.write(f"{SECOND}.CLUSTER.INFO", "cluster_slots_assigned:16384\n")
    assert node.run(f'. "$0/cluster_election.sh"; TOPOLOGY=cluster ENGINE={engine}; abandon_open_imports').returncode == 0
    return [line.split() for line in (folder / "data/nodes.conf").read_text().splitlines()]


@pytest.mark.parametrize("slots", [" 0-7000 8000", ""])
def test_it_follows_its_successor(tmp_path, slots):
    expected = (
        f"me {ME}:6379@16379,,shard-id=s myself,slave second 0 0 3 connected\n"
        f"second {SECOND}:6379@16379,,shard-id=s master - 0 0 3 connected{slots}\n"
        f"sibling 10.0.0.14:6379@16379 slave second 0 1 3 connected\n{OTHERS}"
    )
    assert started_with(tmp_path, saved(slots + MARKS), PROMOTED) == [line.split() for line in expected.splitlines()]


@pytest.mark.parametrize(
    ("marks", "view", "engine"),
    [
        pytest.param(" [7->-source]", PROMOTED, "valkey", id="it imports nothing"),
        pytest.param(MARKS, PROMOTED, "redis", id="Redis takes no slots"),
        pytest.param(MARKS, "", "valkey", id="nobody answers"),
        pytest.param(MARKS, PROMOTED.replace("3 connected", "3 connected 0-8000"), "valkey", id="it still owns its slots"),
        pytest.param(MARKS, PROMOTED.replace("myself,master -", "myself,slave other"), "valkey", id="no replica is primary"),
        pytest.param(MARKS, PROMOTED.replace("second", "unknown"), "valkey", id="another node has that address"),
    ],
)
def test_any_other_primary_keeps_its_file(tmp_path, marks, view, engine):
    before = saved(f" 0-8000{marks}")
    assert started_with(tmp_path, before, view, engine) == [line.split() for line in before.splitlines()]
