"""A cluster node whose files are from before its promotion never starts as a replica of its own replica."""

import pytest

from tests.unit.node.test_newer_copy import ME, SECOND, THIRD, Node

CLUSTER = f"TOPOLOGY=cluster SHARD_PEERS={SECOND}"
OTHER_SHARD = f"third {THIRD}:6379@16379 master - 0 1 2 connected 8001-16383\n"
VARS = "vars currentEpoch 3 lastVoteEpoch 0\n"
AS_REPLICA = (
    f"me {ME}:6379@16379,,shard-id=s myself,slave second 0 0 3 connected\n"
    f"second {SECOND}:6379@16379,,shard-id=s master - 0 1 3 connected 0-8000\n"
    f"sibling 10.0.0.14:6379@16379 slave second 0 1 3 connected\n{OTHER_SHARD}{VARS}"
)


@pytest.fixture
def node(tmp_path):
    node = Node(tmp_path)
    node.write("data/nodes.conf", AS_REPLICA)
    return node


def known_as(node, line):
    node.write(f"{THIRD}.CLUSTER.NODES", f"me {ME}:6379@16379 {line}\n{OTHER_SHARD}")


def started_with(node):
    assert node.run(f"{CLUSTER}; adopt_forgotten_promotion").returncode == 0
    return (node.folder / "data/nodes.conf").read_text()


def test_it_takes_the_role_that_the_others_know(node):
    known_as(node, "master,fail - 0 1 7 disconnected 0-7000 7500")
    assert started_with(node) == (
        f"me {ME}:6379@16379,,shard-id=s myself,master - 0 0 7 connected 0-7000 7500\n"
        f"second {SECOND}:6379@16379,,shard-id=s slave me 0 1 3 connected\n"
        f"sibling 10.0.0.14:6379@16379 slave me 0 1 3 connected\n{OTHER_SHARD}{VARS}"
    )


@pytest.mark.parametrize(
    "line",
    [None, "slave second 0 1 3 connected", "master - 0 1 2 connected 0-8000", "master - 0 1 7 connected"],
    ids=["nobody answers", "a replica", "the peer has missed its demotion", "it has lost its slots"],
)
def test_any_other_replica_keeps_its_file(node, line):
    if line:
        known_as(node, line)
    assert started_with(node) == AS_REPLICA


@pytest.mark.parametrize(("line", "starts"), [("master - 0 1 7 connected 0-8000", False), ("slave second 0 1 3 connected", True)])
def test_it_waits_for_a_person_while_a_restarted_replica_may_have_newer_keys(node, line, starts):
    known_as(node, line)
    node.replica(down_seconds=-1)
    assert node.starts(CLUSTER) is starts
