"""A stack can take a copy if its primaries accept keys, and nodes on one disk have room for their data together."""

from types import SimpleNamespace

import pytest

from topologies.data.copy.target_readiness import Disk, disk_problem, refusal_of
from topologies.servers.server_connection import Refused

NEEDED = {"node-1": 60e6, "node-2": 60e6}


def test_nodes_on_one_disk_share_its_room():
    disk = Disk("a", "1", 100_000_000)
    expected = "the disk of node-1, node-2 has 95.4 MiB free, and the data needs about 114.4 MiB"
    assert disk_problem(NEEDED, {"node-1": disk, "node-2": disk}) == expected


def test_the_same_device_on_another_host_is_another_disk():
    assert disk_problem(NEEDED, {"node-1": Disk("a", "1", 100_000_000), "node-2": Disk("b", "1", 100_000_000)}) is None


@pytest.mark.parametrize(
    ("state", "reply", "refusal"),
    [
        ("ok", "Library not found", ""),
        ("ok", "NOREPLICAS Not enough good replicas to write.", "NOREPLICAS Not enough good replicas to write."),
        ("fail", "Library not found", "it reports cluster_state:fail"),
    ],
)
def test_a_primary_of_a_cluster_that_is_down_refuses_keys_although_it_accepts_the_probe(state, reply, refusal):
    link = SimpleNamespace(ask=lambda *_: f"cluster_state:{state}\r\n", try_all=lambda _: [Refused(reply)])
    assert refusal_of(link, is_cluster=True) == refusal
