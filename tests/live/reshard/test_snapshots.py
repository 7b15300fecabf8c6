"""With snapshots as the only persistence, the files of all nodes match their slots in and after a move."""

import pytest

from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.movers import look
from topologies.errors import CheckFailed
from topologies.operations.reshard import atomic_migration
from topologies.operations.reshard.move_slots import carry_out, resume
from topologies.operations.reshard.proposal import propose
from topologies.servers.node_connections import Fleet

pytestmark = pytest.mark.full


def saved_cluster(start, name, version, replicas):
    spec = {
        "topology": "cluster",
        "replicas": replicas,
        "engine": {"name": name, "version": version},
        "persistence": {"policy": "rdb"},
        "cluster": {"node_timeout_seconds": 2},
    }
    stack = start(spec)
    access = stack.access()
    ledger = fill(access, "old")
    wait_until_durable(access)
    with Fleet(access) as fleet:
        for link in fleet.links.values():
            link.ask("SAVE")
    return stack, access, ledger


def cut_power(stack, access):
    nodes = access.inventory.data_nodes
    for node in nodes:
        stack.container(node.name).pause()  # so that no node notices the end of another
    for node in nodes:
        stack.container(node.name).kill()
    for node in nodes:
        stack.container(node.name).start()


def nodes_with_a_log(access):
    return [node.name for node in look(access).observation.nodes if node.info.persistence.aof_enabled]


@pytest.mark.parametrize(("name", "version", "replicas"), [("redis", "8.0", 0), ("redis", "8.8", 1), ("valkey", "9.1", 1)])
def test_moved_keys_survive_a_power_cut(start, name, version, replicas):
    stack, access, ledger = saved_cluster(start, name, version, replicas)
    stack.script("reshard", "--weights", "1=2", "--dry-run").ok().says("append-only files until the move ends")
    stack.script("reshard", "--weights", "1=2").ok()
    assert nodes_with_a_log(access) == []

    cut_power(stack, access)
    stack.wait_healthy(access, 90)
    assert lost(access, ledger) == []


def test_moved_keys_survive_a_power_cut_before_the_move_has_ended(start, monkeypatch):
    stack, access, ledger = saved_cluster(start, "redis", "8.8", 1)
    migrate = atomic_migration.migrate

    def migrate_and_stop(*arguments):
        migrate(*arguments)
        raise CheckFailed("stopped by the test")

    with monkeypatch.context() as patch, pytest.raises(CheckFailed, match="stopped by the test"):
        patch.setattr(atomic_migration, "migrate", migrate_and_stop)
        carry_out(access, propose(access, {"1": 2.0}))
    wait_until_durable(access)

    cut_power(stack, access)
    stack.wait_healthy(access, 90)
    assert lost(access, ledger) == []
    resume(access)
    assert nodes_with_a_log(access) == []
    assert lost(access, ledger) == []
