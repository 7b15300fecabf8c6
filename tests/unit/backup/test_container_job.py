"""The protocol of backup jobs, and the decisions made while a backup is created."""

import os
import shutil
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from topologies.backup.job import creation, shard_snapshots
from topologies.backup.job import main as container_job
from topologies.backup.job.creation import interrupted_snapshots
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import Create
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.failed_readings import FailedReadings
from topologies.backup.repository.home import BackupHome
from topologies.backup.repository.restic import Repository
from topologies.errors import Unreachable
from topologies.spec.fields.backup import BackupSettings


def test_a_snapshot_is_compressed_unless_its_beginning_shows_that_it_gives_nothing() -> None:
    chunks = iter([b"REDIS0012", os.urandom(shard_snapshots.SAMPLE_BYTES), b"later"])
    head = shard_snapshots.beginning(chunks)
    assert len(head) == 9 + shard_snapshots.SAMPLE_BYTES
    assert next(chunks) == b"later"
    assert not shard_snapshots.is_compressible(head)
    assert shard_snapshots.is_compressible(b"a value like any other " * 1000)
    assert shard_snapshots.beginning(iter([b"short"])) == b"short"


def test_only_what_runs_before_this_one_left_is_interrupted_snapshots() -> None:
    def entry(identity: str, state: str) -> BackupEntry:
        return BackupEntry(identity, "shop", state, datetime.now(UTC), None, (f"{identity}-1",))

    known = [entry("20260101", "complete"), entry("20260102", "unfinished"), entry("20260103", "failed"),
             entry("20260104", "unfinished")]  # fmt: skip
    assert interrupted_snapshots(known, before="20260104") == ["20260102-1"]


def test_a_repository_on_the_disk_of_the_servers_leaves_them_a_part_of_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    repository = Repository(str(tmp_path), tmp_path / "password", None)
    (tmp_path / "config").touch()
    disk = SimpleNamespace(total=1000, free=50)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    repository.require_room()
    disk.free = 49
    with pytest.raises(Unreachable, match="on the disk of the servers, which is nearly full"):
        repository.require_room()
    Repository("rest:http://example.test/", tmp_path / "password", None).require_room()


def test_a_folder_without_locks_need_not_be_unlocked(tmp_path: Path) -> None:
    repository = Repository(str(tmp_path), tmp_path / "password", tmp_path / "cache")
    assert not repository.is_laid_out()
    assert repository.may_be_locked()
    (tmp_path / "config").write_text("")
    (tmp_path / "locks").mkdir()
    assert repository.is_laid_out()
    assert not repository.may_be_locked()
    (tmp_path / "locks" / "one").write_text("")
    assert repository.may_be_locked()
    assert Repository("rest:http://example.test/", tmp_path / "password", tmp_path / "cache").may_be_locked()


def test_a_repository_that_is_gone_is_not_replaced_by_a_new_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """If the repository's disk is not mounted, backups must not silently go to the file system under the mount point."""
    home, made = BackupHome(tmp_path), SimpleNamespace(ended=1.0, id="20260101T000000.000Z", suspicion=None)
    done: list[str] = []

    def create(repository: str) -> None:
        job = SimpleNamespace(
            access=lambda: None, home=home, report=lambda _: None, watch=None, entries=list, own_entries=list,
            owner="", stack="shop", failed_readings=FailedReadings(home, repository),
            settings=BackupSettings(repository=repository), repository=SimpleNamespace(init=lambda: done.append(repository)),
        )  # fmt: skip
        container_job.do_create(cast(JobContext, job), Create())

    monkeypatch.setattr(creation, "leave_processors_to_servers", lambda: None)
    monkeypatch.setattr(creation, "yield_to_servers", lambda _: None)
    monkeypatch.setattr(creation, "ensure_password", lambda _: False)
    monkeypatch.setattr(creation, "create_with_retry", lambda *_, **__: made)
    create("/mnt/backups")
    with pytest.raises(Unreachable, match="is its disk mounted"):
        create("/mnt/backups")
    create("/mnt/others")
    for _ in range(2):
        create("volume")
    assert done == ["/mnt/backups", "/mnt/others", "volume", "volume"]
