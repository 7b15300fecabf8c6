"""A writer whose connection has broken."""

import pytest

from tests.unit.observations import inventory_of
from topologies.data.copy.target_shards import TargetMoved
from topologies.migration.shard_writer import Checkpoint, ShardWriter
from topologies.migration.target import Target
from topologies.servers import key_connection
from topologies.stack.inventory import Access, Credentials


def test_it_writes_nothing_more_because_earlier_changes_may_be_lost(monkeypatch):
    monkeypatch.setattr(key_connection, "_is_reached", lambda *_: False)
    access = Access(inventory=inventory_of("sentinel"), credentials=Credentials.of({"admin": "secret"}))
    writer = ShardWriter(Target("stack", access, "admin", lambda: None), "node-1", "note")
    writer.close()
    with pytest.raises(TargetMoved, match="has broken"):
        writer.commit(Checkpoint("id", 1, 0))
