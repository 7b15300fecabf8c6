"""Nodes on one disk need room for their data together."""

from topologies.data.copy.target_readiness import Disk, disk_problem

NEEDED = {"node-1": 60e6, "node-2": 60e6}


def test_nodes_on_one_disk_share_its_room():
    disk = Disk("a", "1", 100_000_000)
    expected = "the disk of node-1, node-2 has 95.4 MiB free, and the data needs about 114.4 MiB"
    assert disk_problem(NEEDED, {"node-1": disk, "node-2": disk}) == expected


def test_the_same_device_on_another_host_is_another_disk():
    assert disk_problem(NEEDED, {"node-1": Disk("a", "1", 100_000_000), "node-2": Disk("b", "1", 100_000_000)}) is None
