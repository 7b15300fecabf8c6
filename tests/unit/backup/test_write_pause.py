"""A pause of writes: only snapshots that began before the servers ended it show one moment."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

from tests.unit.backup.test_backup_parts import cluster, record
from topologies.backup.job import shard_snapshots
from topologies.backup.job.shard_snapshots import ShardSnapshots
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.job.source_nodes import choose_sources
from topologies.errors import CheckFailed
from topologies.spec.fields.backup import BackupSettings

PAUSE_SECONDS = 60


def take(monkeypatch: pytest.MonkeyPatch, elapsed: list[float], is_cut: bool) -> float | None:
    """Back up three shards; `elapsed` is how long the pause lasts whenever somebody asks, once the replicas have caught up."""

    @contextlib.contextmanager
    def paused(*_: object) -> Iterator[Any]:
        yield lambda: elapsed.pop(0)

    def store(snapshots: ShardSnapshots, source: Any) -> Any:
        snapshots._may_begin.wait()
        if is_cut:
            snapshots._has_begun()
        else:
            snapshots._stopping.wait()
        return record(source.shard)

    monkeypatch.setattr(shard_snapshots, "_paused_writes", paused)
    monkeypatch.setattr(ShardSnapshots, "_store", store)
    shop, seen = cluster()
    nothing: Any = None
    settings = BackupSettings(pause_milliseconds=PAUSE_SECONDS * 1000)
    snapshots = ShardSnapshots(nothing, settings, nothing, "20260101", nothing, nothing, SnapshotCopies())
    snapshots.take(nothing, choose_sources(seen, shop, "replica", 10))
    return snapshots.pause_seconds


def test_shards_that_are_cut_within_the_pause_are_one_cut(monkeypatch: pytest.MonkeyPatch) -> None:
    assert take(monkeypatch, [1.0, 2.0], is_cut=True) == 2.0


def test_the_time_in_which_replicas_caught_up_is_part_of_the_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CheckFailed, match="did not all begin within a pause of 60000 ms"):
        take(monkeypatch, [PAUSE_SECONDS - 0.01, PAUSE_SECONDS + 0.01], is_cut=False)


def test_a_cut_that_came_after_the_servers_had_ended_the_pause_is_none(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CheckFailed, match="did not all begin"):
        take(monkeypatch, [1.0, PAUSE_SECONDS + 0.01], is_cut=True)
