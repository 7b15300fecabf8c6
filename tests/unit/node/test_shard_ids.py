"""A cluster node starts with each replica in the shard of its primary."""

import pytest

from tests.unit.node.test_newer_copy import Node

NODES = (
    "c3 10.0.0.13:6379@16379,,tls-port=0,shard-id={} slave b2 0 1 3 connected\n"
    "b2 10.0.0.12:6379@16379,,shard-id={},tls-port=0 myself,slave a1 0 0 3 connected\n"
    "a1 10.0.0.11:6379@16379,,tls-port=0,shard-id=aa master - 0 1 3 connected 0-8000\n"
    "d4 10.0.0.14:6379@16379,,tls-port=0,shard-id=dd master - 0 1 2 connected 8001-16383 [7-<-a1]\n"
    "vars currentEpoch 3 lastVoteEpoch 0\n"
)
ALIGNED = NODES.format("aa", "aa")
OF_REDIS_7_0 = "a1 10.0.0.11:6379@16379 myself,master - 0 1 3 connected 0-16383\nvars currentEpoch 3 lastVoteEpoch 0\n"


@pytest.mark.parametrize(
    ("saved", "expected"),
    [(NODES.format("cc", "bb"), ALIGNED), (NODES.format("aa", "bb"), ALIGNED), (ALIGNED, ALIGNED), (OF_REDIS_7_0, OF_REDIS_7_0)],
    ids=["a chain", "one replica", "aligned", "without ids"],
)
def test_only_the_shard_ids_of_replicas_change(tmp_path, saved, expected):
    node = Node(tmp_path)
    node.write("data/nodes.conf", saved)
    result = node.run("align_shard_ids")
    assert result.returncode == 0
    assert (tmp_path / "data/nodes.conf").read_text() == expected
    assert ("another shard" in result.stdout + result.stderr) == (saved != expected)
