"""Which volumes without a node are marked, so that a later node does not load their files."""

from types import SimpleNamespace

import pytest

from tests.unit.observations import inventory_of
from topologies.docker.volumes import left_volumes
from topologies.docker.volumes.volume_files import LEFT


@pytest.mark.parametrize(
    ("node", "identity", "is_running", "is_marked"),
    [
        ("node-2", "topology=replication\n", False, True),
        ("sentinel-1", None, False, True),
        ("node-1", "topology=replication\n", False, False),
        ("node-2", "topology=replication\n", True, False),
        ("node-2", None, False, False),
        ("sentinel-1", LEFT, False, False),
        ("node-1-1", "topology=cluster\n", False, False),
    ],
    ids=["killed", "sentinel", "declared", "still running", "empty", "marked", "the only copy of a cluster's data"],
)
def test_only_files_that_the_stack_went_on_without_are_marked(node, identity, is_running, is_marked, monkeypatch):
    inventory, marked = inventory_of("standalone"), []
    name = f"redis-{inventory.stack}-{node}-data"
    volume = {"Name": name, "Labels": {"redis-topologies.shard": "0" if "sentinel" in node else "1"}}
    api = SimpleNamespace(volumes=lambda **_: {"Volumes": [volume]}, containers=lambda **_: [{}] * is_running)
    monkeypatch.setattr(left_volumes, "StackEngines", lambda _: [SimpleNamespace(api=api)])
    monkeypatch.setattr(left_volumes, "read_files", lambda _client, _stack, names, *_: dict.fromkeys(names, identity))
    monkeypatch.setattr(left_volumes, "copy_to_volume", lambda _stack, volume, *_: marked.append(volume))
    left_volumes.mark_left_volumes(inventory)
    assert marked == [name] * is_marked
