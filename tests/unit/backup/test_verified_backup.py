"""A backup whose copies are loaded while the repository is read back: what happens without room, and when a part fails."""

import hashlib
import os
import shutil
import threading
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from tests.unit.backup.test_digest_check import BACKUPS, SHOP, WHOLE, contents, digest
from topologies.backup import verified_backup
from topologies.backup.job.protocol import Verification, VerifyAndCopy
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.repository.verification import read_back
from topologies.backup.restore import digest_check
from topologies.errors import CheckFailed, InvalidInput

SOURCES = [SimpleNamespace(shard=number, used_memory_bytes=10) for number in (1, 2)]


@pytest.fixture
def disk(monkeypatch):
    """The servers' part of it is 50 bytes."""
    usage = SimpleNamespace(total=1000, free=1000)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    monkeypatch.setattr(os, "chown", lambda *_: None)
    return usage


@pytest.mark.usefixtures("disk")
def test_the_copies_are_those_of_the_last_attempt(tmp_path):
    handed = []
    copies = SnapshotCopies(handed.append, tmp_path)
    for attempt in (b"broken off", b"whole"):
        copies.begin(SOURCES)
        for source in SOURCES:
            copies.write(source.shard, attempt)
    copies.finish(WHOLE)
    assert (handed, copies.are_complete) == ([WHOLE], True)
    assert [file.read_bytes() for file in tmp_path.glob("*/dump.rdb")] == [b"whole"] * 2


@pytest.mark.parametrize(("at_first", "later"), [(139, 1000), (140, 99)])
def test_without_free_disk_space_no_copy_stays_and_nothing_fails(tmp_path, disk, at_first, later):
    copies = SnapshotCopies(pytest.fail, tmp_path)
    disk.free = at_first
    copies.begin(SOURCES)
    copies.write(1, b"first")
    disk.free = later
    copies.write(2, b"second")
    copies.write(1, b"third")
    copies.finish(WHOLE)
    assert (list(tmp_path.iterdir()), copies.are_complete) == ([], False)


def test_a_stored_snapshot_with_other_bytes_marks_the_new_backup_as_damaged():
    shard = WHOLE.shards[0].model_copy(update={"bytes": 4, "sha256": hashlib.sha256(b"good").hexdigest()})
    made, job = WHOLE.model_copy(update={"shards": (shard,)}), MagicMock(stack="shop")
    job.repository.read.return_value = [b"go", b"od"]
    read_back(job, made)
    job.repository.store_text.assert_not_called()
    job.repository.read.return_value = [b"go", b"ad"]
    with pytest.raises(CheckFailed):
        read_back(job, made)
    tags = job.repository.store_text.call_args.args[2]
    assert (tags["set"], tags["kind"], tags["state"]) == (made.id, "verification", "failed")


@pytest.fixture
def parts(monkeypatch):
    """The job and the scratch servers. A job with copies ends only once a server loads, so the two must overlap."""
    found = SimpleNamespace(has_room=True, job_error=None, load_error=None, noted=[], fetched=[])
    is_loading, is_read = threading.Event(), threading.Event()

    def run_job(*_, on_copied, **__):
        if found.has_room:
            on_copied(WHOLE)
            assert is_loading.wait(60)
            assert not is_read.wait(0.05), "reading beside the job leaves no CPU to clients"
        if found.job_error:
            raise found.job_error
        return WHOLE

    def load(snapshot, _image, _owner, boundaries, watch, _say):
        is_loading.set()
        if found.load_error:
            raise found.load_error
        watch(0)
        is_read.set()
        return digest(1, int(snapshot.name), boundaries)

    def extracted(backups, manifest, shards, report):
        found.fetched.append(shards[0].shard)
        return contents(backups, manifest, shards, report)

    monkeypatch.setattr(verified_backup, "temporary_volume", lambda *_: nullcontext("volume"))
    monkeypatch.setattr(verified_backup, "run_job", run_job)
    monkeypatch.setattr(digest_check, "run_job", lambda _, request, **__: found.noted.append((request.kind, request.state)))
    monkeypatch.setattr(digest_check, "digest_snapshot", load)
    monkeypatch.setattr(digest_check, "extracted", extracted)
    return found


def create():
    return verified_backup.create_verified(BACKUPS, SimpleNamespace(inventory=SHOP), lambda _: None, None)


@pytest.mark.parametrize(("has_room", "fetched"), [(True, []), (False, [1, 3])])
def test_all_shards_get_their_digest_with_or_without_copies(parts, has_room, fetched):
    parts.has_room = has_room
    assert create().digest["keys"] == 3
    assert (parts.noted, parts.fetched) == ([("digest", "passed")], fetched)


def test_sound_copies_give_no_digest_to_a_backup_that_is_not_read_back(parts):
    parts.job_error = CheckFailed("the repository has other bytes")
    with pytest.raises(CheckFailed):
        create()
    assert parts.noted == []


def test_a_copy_that_no_server_loads_marks_the_backup_as_damaged(parts):
    parts.load_error = InvalidInput("Wrong signature")
    with pytest.raises(CheckFailed):
        create()
    assert parts.noted == [("verification", "failed")]


def verify(parts, monkeypatch):
    def run_job(_backups, request, *_, **__):
        if isinstance(request, VerifyAndCopy):
            return Verification(WHOLE.id, WHOLE.bytes, 1.0), WHOLE, parts.has_room
        return parts.noted.append((request.kind, request.state))

    monkeypatch.setattr(verified_backup, "run_job", run_job)
    return verified_backup.verify_with_digest(BACKUPS, SimpleNamespace(inventory=SHOP), "latest", lambda _: None)


@pytest.mark.parametrize(("has_room", "fetched"), [(True, []), (False, [1, 3])])
def test_a_verification_passes_after_the_digest_of_all_shards(parts, monkeypatch, has_room, fetched):
    parts.has_room = has_room
    assert verify(parts, monkeypatch)[2].all.keys == 3
    assert (parts.noted, parts.fetched) == ([("digest", "passed"), ("verification", "passed")], fetched)


@pytest.mark.parametrize("has_room", [True, False])
def test_right_checksums_do_not_pass_a_backup_that_no_server_loads(parts, monkeypatch, has_room):
    parts.has_room, parts.load_error = has_room, InvalidInput("Wrong signature")
    with pytest.raises(CheckFailed):
        verify(parts, monkeypatch)
    assert parts.noted == [("verification", "failed")]
