"""What is damaged is seen as such: past the copies that are kept here, in the list, by the retention, after half a prune."""

import hashlib
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from tests.unit.backup.test_backup_parts import manifest, record
from topologies.backup.job import main as container_job
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import Accept, Check, JobSetup, ListBackups, Prune, Verify, VerifyAndCopy
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.repository import checks, pruning, verification
from topologies.backup.repository.catalogue import DATA_STEP, MANIFEST_FILE, BackupEntry, shard_file
from topologies.backup.repository.home import BackupHome
from topologies.backup.repository.pruning import entries_to_remove, prune
from topologies.backup.repository.restic import Repository, RepositoryEntry
from topologies.backup.repository.verification import verify
from topologies.errors import CheckFailed, Unreachable

DATA = b"REDIS data"
WHOLE = record(1).model_copy(update={"bytes": len(DATA), "sha256": hashlib.sha256(DATA).hexdigest()})


class Disk:
    """What lies in a repository: files by entry. What is `rotten` can only be read from the copies that restic keeps."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}
        self.tags: dict[str, dict[str, str]] = {}
        self.rotten: set[str] = set()
        self.asked: list[tuple[str, ...]] = []

    def add(self, entry: str, data: bytes, **tags: str) -> None:
        self.files[entry], self.tags[entry] = data, {"stack": "shop", **tags}

    def backup(self, identity: str) -> None:
        made = manifest(
            (WHOLE.model_copy(update={"snapshot": f"s-{identity}"}),), id=identity, topology="standalone", shard_count=1
        )
        self.add(f"s-{identity}", DATA, set=identity, kind="shard")
        self.add(f"m-{identity}", made.model_dump_json().encode(), set=identity, kind="manifest", state="complete")


class Fake(Repository):
    def __init__(self, disk: Disk, kept: bool = True) -> None:
        super().__init__("/repository", Path("/nowhere"), Path("/nowhere") if kept else None)
        self.disk, self.kept = disk, kept

    def without_cache(self) -> Repository:
        return Fake(self.disk, kept=False)

    def _is_gone(self, entry: str) -> bool:
        return not self.kept and entry in self.disk.rotten

    def snapshots(self, seconds: float | None = None, **tags: str) -> list[RepositoryEntry]:  # noqa: ARG002 - as restic's
        known = [one for one in self.disk.tags if not self._is_gone(one) and tags.items() <= self.disk.tags[one].items()]
        return [RepositoryEntry(one, datetime(2026, 1, 1, tzinfo=UTC), self.disk.tags[one]) for one in known]

    def read(self, snapshot: str, name: str) -> Iterator[bytes]:
        if self._is_gone(snapshot) or snapshot not in self.disk.files:
            raise CheckFailed(f"the repository is damaged: {snapshot}")
        assert name == (MANIFEST_FILE if snapshot.startswith("m-") else shard_file(1))
        yield self.disk.files[snapshot]

    def store_text(self, name: str, text: str, tags: Any) -> str:
        self.disk.add(name, text.encode(), **{key: value for key, value in tags.items() if key != "stack"})
        return name

    def run(self, *words: str, **_: object) -> str:
        self.disk.asked.append(words)
        return ""


@pytest.fixture
def disk() -> Disk:
    return Disk()


@pytest.fixture
def session(disk: Disk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> JobContext:
    for module in (checks, pruning, verification):
        monkeypatch.setattr(module, "remove_abandoned_locks", lambda _: None)
    retention = {"last": 1, "daily": 0, "weekly": 0, "monthly": 0}
    made = JobContext(
        JobSetup.model_validate({"stack": "shop", "settings": {"retention": retention}}), BackupHome(tmp_path), lambda _: None
    )
    made.home.store_secret("password", "the password")
    made.repository = Fake(disk)
    return made


def states(session: JobContext) -> dict[str, str]:
    return {row.id: row.state for row in container_job.do_list(session, ListBackups())}


@pytest.mark.parametrize("rotten", ["s-20260101", "m-20260101"], ids=["a shard", "the manifest"])
def test_what_only_the_copies_on_this_machine_still_have_is_no_backup(session: JobContext, disk: Disk, rotten: str) -> None:
    disk.backup("20260101")
    assert verify(session, Verify("latest")).bytes == len(DATA)
    assert states(session) == {"20260101": "complete"}
    disk.rotten = {rotten}
    with pytest.raises(CheckFailed, match="backup 20260101 is damaged"):
        verify(session, Verify("latest"))
    assert states(session) == {"20260101": "damaged"}
    disk.rotten = set()
    verify(session, Verify("latest"))
    assert states(session) == {"20260101": "complete"}


def test_a_manifest_that_cannot_be_read_hides_no_other_backup(session: JobContext, disk: Disk) -> None:
    disk.backup("20260101")
    disk.backup("20260102")
    del disk.files["m-20260102"]
    assert states(session) == {"20260101": "complete", "20260102": "damaged"}


def test_a_repository_that_goes_away_damages_nothing(session: JobContext, disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    disk.backup("20260101")

    def away(*_: object) -> Iterator[bytes]:
        raise Unreachable("it went away")

    monkeypatch.setattr(session.repository, "read", away)
    with pytest.raises(Unreachable):
        prune(session, Prune(dry_run=False))


def test_a_damaged_backup_does_not_push_a_good_one_out(session: JobContext, disk: Disk) -> None:
    disk.backup("20260101")
    verify(session, Verify("latest"))
    disk.backup("20260102")
    del disk.files["s-20260102"], disk.tags["s-20260102"]
    judged = {one.id: one.keep for one in prune(session, Prune(dry_run=False))}
    assert judged == {"20260101": True, "20260102": True}
    assert disk.asked == []
    found = {one.name: one for one in checks.check(session, Check(read_data=False))}
    assert not found["whole"].ok and "20260102 is damaged: shard 1 of 1 is missing" in found["whole"].text
    assert found["newest"].text.startswith("20260101 is")


def kept_by_prune(session):
    return [decision.id for decision in prune(session, Prune(dry_run=True)) if decision.keep]


def test_prune_reads_the_backup_that_displaces_another(session, disk):
    disk.backup("20260101")
    disk.backup("20260102")
    verify(session, Verify("latest"))
    assert kept_by_prune(session) == ["20260102"]
    disk.rotten = {"s-20260102"}
    assert kept_by_prune(session) == ["20260101", "20260102"]
    assert list(session.failed_readings.all()) == ["20260102"]


def test_nothing_is_pruned_for_a_backup_whose_reading_fails_for_another_reason(session, disk, monkeypatch):
    def killed(_self, snapshot, _name):
        if snapshot.startswith("s-"):
            raise Unreachable("restic was killed")
        yield disk.files[snapshot]

    disk.backup("20260101")
    disk.backup("20260102")
    monkeypatch.setattr(Fake, "read", killed)
    with pytest.raises(Unreachable):
        verify(session, Verify("latest"))
    with pytest.raises(Unreachable):
        prune(session, Prune(dry_run=False, just_verified="20260102"))
    assert disk.asked == []
    assert states(session)["20260102"] == "complete", "it may still be restored"


def test_one_backup_that_passes_does_not_clear_another(session, disk):
    disk.backup("20260101")
    disk.backup("20260102")
    disk.rotten = {"s-20260102"}
    with pytest.raises(CheckFailed):
        verify(session, Verify("latest"))
    verify(session, Verify("20260101"))
    assert list(session.failed_readings.all()) == ["20260102"]


def test_a_backup_that_has_vanished_does_not_leave_latest_to_an_older_one(session, disk):
    older, vanished = "20260101T000000.000Z", "20260102T000000.000Z"
    disk.backup(older)
    session.home.note_stored("volume", [older, vanished])
    assert states(session) == {older: "complete", vanished: "damaged"}
    with pytest.raises(CheckFailed, match=f"manifest of backup {vanished} is gone"):
        session.found("latest", to_restore=True)


def test_the_verdict_of_an_earlier_release_lasts_until_its_backup_passes(session, disk):
    disk.backup("20260101")
    session.home.note(last_verification={"id": "20260101", "state": "failed", "at": 1.0, "reason": "a bit has flipped"})
    assert states(session) == {"20260101": "damaged"}
    verify(session, Verify("latest"))
    assert session.failed_readings.all() == {}


def test_manifests_are_taken_away_before_what_they_name() -> None:
    gone = [BackupEntry(name, "shop", "complete", datetime.now(UTC), f"m-{name}", (f"m-{name}", f"s-{name}")) for name in "ab"]
    debris = BackupEntry("c", "shop", "unfinished", datetime.now(UTC), None, ("s-c",))
    assert entries_to_remove([*gone, debris]) == [["m-a", "m-b"], ["s-a", "s-b", "s-c"]]
    assert entries_to_remove([debris]) == [["s-c"]]


def test_what_a_run_has_left_that_did_not_end_well_is_given_back_by_a_prune_that_removes_no_backup(
    session: JobContext, disk: Disk
) -> None:
    disk.backup("20260101")
    prune(session, Prune(dry_run=False))
    session.home.note(begun=True)
    prune(session, Prune(dry_run=True))
    assert disk.asked == []
    prune(session, Prune(dry_run=False))
    assert disk.asked == [("prune",)]


def test_an_interrupted_prune_is_finished_by_the_next(session: JobContext, disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    def forget_and_die(_: object) -> None:
        del disk.tags["m-20260101"], disk.tags["s-20260101"]
        raise KeyboardInterrupt

    disk.backup("20260101")
    disk.backup("20260102")
    session.home.note(begun=False)
    monkeypatch.setattr(session.repository, "forget", forget_and_die)
    with pytest.raises(KeyboardInterrupt):
        prune(session, Prune(dry_run=False))
    assert [one.id for one in prune(session, Prune(dry_run=False))] == ["20260102"]
    assert disk.asked == [("prune",)]


def test_a_prune_that_ended_well_is_not_repeated(session: JobContext, disk: Disk) -> None:
    disk.backup("20260101")
    disk.backup("20260102")
    session.home.note(begun=False)
    prune(session, Prune(dry_run=False))
    del disk.tags["m-20260101"], disk.tags["s-20260101"]
    prune(session, Prune(dry_run=False))
    assert disk.asked.count(("prune",)) == 1


def test_restic_is_told_to_keep_no_copies_where_damage_is_looked_for() -> None:
    kept = Repository("/repository", Path("/backup/password"), Path("/backup/cache"))
    assert "--no-cache" not in kept._command(["dump"])
    assert "--no-cache" in kept.without_cache()._command(["dump"])
    assert "RESTIC_CACHE_DIR" not in kept.without_cache()._environment


def test_right_checksums_do_not_clear_failed_data_but_accepting_it_does(session, disk, monkeypatch):
    def snapshots(_self, **_):
        start = datetime(2026, 1, 1, tzinfo=UTC)
        return [RepositoryEntry(name, start + timedelta(seconds=at), tags) for at, (name, tags) in enumerate(disk.tags.items())]

    monkeypatch.setattr(Fake, "snapshots", snapshots)
    disk.backup("20260101")
    verification.record(session, "20260101", "verification", "failed", {"reason": "it cannot be loaded", "step": DATA_STEP})
    with pytest.raises(CheckFailed, match="its data failed"):
        verify(session, Verify("latest"))
    monkeypatch.setattr(verification, "SnapshotCopies", lambda **_: SnapshotCopies())
    verification.verify_and_copy(session, VerifyAndCopy("latest"))  # as if the digest were interrupted
    assert states(session) == {"20260101": "damaged"}
    verification.accept(session, Accept("20260101"))
    assert states(session) == {"20260101": "complete"}
