"""A copy by key outlasts failovers of its targets, and gives up on a target that refuses the same keys again and again."""

from types import SimpleNamespace

import pytest

from tests.unit.clock import FakeClock
from topologies.data.copy import copy_snapshots
from topologies.data.copy.stream import CopyPosition
from topologies.data.copy.target_shards import TargetMoved
from topologies.util import waiting

ATTEMPTS = 4 * int(copy_snapshots.FAILOVER_SECONDS / copy_snapshots.POLL_SECONDS)


def copy(monkeypatch, is_confirmed: bool) -> CopyPosition:
    attempts = iter(range(ATTEMPTS, -1, -1))

    def stream(_session, _targets, _shards, progress, confirmed):
        progress(100, 1000)
        if is_confirmed:
            confirmed()
        if next(attempts):
            raise TargetMoved("node-1-1: CLUSTERDOWN The cluster is down")
        return CopyPosition(finished=True)

    monkeypatch.setattr(waiting, "time", FakeClock())
    monkeypatch.setattr(copy_snapshots, "stream", stream)
    monkeypatch.setattr(copy_snapshots, "find_targets", lambda _: None)
    monkeypatch.setattr(copy_snapshots, "connect", lambda *_, **__: {})
    snapshot = SimpleNamespace(scratch=SimpleNamespace(connect=lambda _: SimpleNamespace(close=lambda: None)))
    return copy_snapshots._copy(None, snapshot, copy_snapshots.ignore, copy_snapshots.ignore)


def test_keys_that_are_only_sent_do_not_put_off_the_deadline(monkeypatch):
    with pytest.raises(TargetMoved, match="CLUSTERDOWN"):
        copy(monkeypatch, is_confirmed=False)


def test_a_copy_that_advances_between_failovers_has_no_deadline(monkeypatch):
    assert copy(monkeypatch, is_confirmed=True).finished
