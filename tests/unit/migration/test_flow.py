"""A flow has reached an offset only when the target holds every change until there."""

from collections.abc import Iterable
from typing import Any, cast
from unittest.mock import MagicMock

import pytest

from topologies.data.copy.target_shards import TargetShards
from topologies.data.log_commands import Key
from topologies.migration.router import Router
from topologies.migration.server_flow import Flow
from topologies.migration.shard_writer import Checkpoint
from topologies.migration.stream_commands import KeyPositions


@pytest.mark.parametrize("answered_by", ["commit", "finish"])
def test_a_key_whose_last_change_the_target_refused_is_copied_again(answered_by: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The refusal comes with the next commit, or with the wait for the last one."""
    writer = MagicMock(size=0, checkpoint_offset=0, **{"commit.return_value": [], "finish.return_value": []})
    refusals = [[(0, b"cart")]]
    getattr(writer, answered_by).side_effect = lambda *_: refusals.pop() if refusals else []
    shards = cast(TargetShards, MagicMock(**{"node_of.return_value": "node-1"}))
    flow: Any = Flow(MagicMock(), MagicMock(), is_only=True)
    flow._router = Router(shards, {b"RESTORE": KeyPositions(1, 1, 1, must_ask=False)}, lambda _: [])
    flow._stream = MagicMock(replication_id="id", offset=7, **{"next.return_value": None})
    flow._writers, flow._checkpoint = {"node-1": writer}, Checkpoint("id", 7, 0)
    copied: list[Key] = []

    def bring(database: int, keys: Iterable[bytes], again: bool) -> None:
        assert again
        copied.extend((database, key) for key in keys)
        flow._router.stale.clear()

    monkeypatch.setattr(flow, "_bring", bring)
    flow.reach(7)
    assert copied == [(0, b"cart")]
