"""With snapshots as the only persistence, the files of all nodes match their slots when a move has ended."""

import pytest

from tests.live.ledger import fill, lost, wait_until_durable
from topologies.servers.node_connections import Fleet

pytestmark = pytest.mark.full


@pytest.mark.parametrize(("name", "version", "replicas"), [("redis", "8.0", 0), ("redis", "8.8", 1), ("valkey", "9.1", 1)])
def test_moved_keys_survive_a_power_cut(start, name, version, replicas):
    spec = {
        "topology": "cluster",
        "replicas": replicas,
        "engine": {"name": name, "version": version},
        "persistence": {"policy": "rdb"},
        "cluster": {"node_timeout_seconds": 2},
    }
    stack = start(spec)
    access = stack.access()
    nodes = access.inventory.data_nodes
    ledger = fill(access, "old")
    wait_until_durable(access)
    with Fleet(access) as fleet:
        for link in fleet.links.values():
            link.ask("SAVE")

    stack.script("reshard", "--weights", "1=2", "--dry-run").ok().says("a power cut before the move ends", "backup create")
    stack.script("reshard", "--weights", "1=2").ok()

    for node in nodes:
        stack.container(node.name).pause()  # so that no node notices the end of another
    for node in nodes:
        stack.container(node.name).kill()
    for node in nodes:
        stack.container(node.name).start()
    stack.wait_healthy(access, 90)
    assert lost(access, ledger) == []
