"""With snapshots as the only persistence, keys that a command has copied are on disk when it ends."""

import pytest

from tests.live.migrating import PASSWORD, migrate
from tests.live.plain_source import plain_source
from topologies.backup.restore.by_copy import copy_into_closed_stack
from topologies.data.scratch_content import snapshot_file
from topologies.errors import CheckFailed
from topologies.health.observing.observation import observe_stack
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.full

SPEC = {"topology": "replication", "replicas": 1, "persistence": {"policy": "rdb"}, "memory": {"maxmemory": "64mb"}}


def value_after_a_power_cut(stack, key):
    access = stack.access()
    containers = [stack.container(node.name) for node in access.inventory.nodes]
    for container in containers:
        container.pause()  # so that no node notices the end of another
    for container in containers:
        container.kill()
    for container in containers:
        container.start()
    stack.wait_healthy(access, 90)
    with application_client(access) as client:
        return client.get(key)


@pytest.fixture
def log(tmp_path):
    file = tmp_path / "appendonly.aof"
    file.write_bytes(b"*3\r\n$3\r\nSET\r\n$5\r\norder\r\n$4\r\nkept\r\n")
    return file


def test_a_copy_key_by_key_survives_a_power_cut_and_stays_closed_until_it_is_saved(start, log):
    stack = start(SPEC)
    access, replica = stack.access(), stack.container("node-2")

    def block_snapshots(line):
        if line == "comparing digests":
            assert replica.exec_run(["sh", "-c", "rm -f /data/dump.rdb && mkdir /data/dump.rdb"]).exit_code == 0

    with pytest.raises(CheckFailed, match="node-2 has not saved a snapshot"):
        copy_into_closed_stack(access, [snapshot_file(log, "1")], False, "files", say=block_snapshots)
    assert len(observe_stack(access).closed_nodes) == 2

    assert replica.exec_run(["rmdir", "/data/dump.rdb"]).exit_code == 0
    stack.script("cli", "--node", "node-2", "SAVE").ok()
    stack.script("replay", str(log)).ok()
    assert value_after_a_power_cut(stack, "order") == b"kept"


def test_a_migration_survives_a_power_cut(start):
    stack = start(SPEC)
    with plain_source(password=PASSWORD) as source, source.client() as client:
        client.set("order", "copied")
        migrate(stack, "run", "--from", source.url).ok()
        client.set("order", "changed since")
        migrate(stack, "cut-over").ok()
        assert value_after_a_power_cut(stack, "order") == b"changed since"
        migrate(stack, "confirm").ok()
