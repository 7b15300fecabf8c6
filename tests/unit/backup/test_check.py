"""The named questions about backups, where the archive of points in time is one of them."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import BackupCheck, Check, JobSetup
from topologies.backup.point_in_time.segments import ArchiveIndex
from topologies.backup.repository import checks
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.home import BackupHome
from topologies.errors import CheckFailed, ToolkitError, Unreachable


class Archive:
    """A repository whose checks end as told, one after the other."""

    def __init__(self, *ends: ToolkitError | None, there: bool = True) -> None:
        self._ends = list(ends)
        self._there = there
        self.asked: list[tuple[str, ...]] = []

    def without_cache(self):
        return self

    def exists(self) -> bool:
        return self._there

    def run(self, *words: str) -> None:
        self.asked.append(words)
        if error := self._ends.pop(0):
            raise error


def _no_repository() -> None:
    raise Unreachable("there is no backup repository yet")


def ask(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    archive: Archive,
    seconds: list[tuple[int, int]],
    read_data: bool = False,
    backed_up: bool = True,
) -> BackupCheck:
    told = {"stack": "shop", "settings": {"point_in_time": True}, "stack_owner": "ours"}
    session = JobContext(JobSetup.model_validate(told), BackupHome(tmp_path), lambda _: None)
    monkeypatch.setattr(session, "entries", list if backed_up else _no_repository)
    monkeypatch.setattr(session.repository, "run", lambda *_: "")
    monkeypatch.setattr(checks, "archive_repository", lambda _: archive)
    monkeypatch.setattr("topologies.backup.repository.checks.ArchiveRepository.load_with_missing", lambda _: (ArchiveIndex(), []))
    monkeypatch.setattr(checks, "restorable", lambda _: seconds)
    found = {one.name: one for one in checks.check(session, Check(read_data))}
    assert list(found) == ["repository", "archive", *(("integrity", "whole", "newest", "verified", "key") if backed_up else ())]
    return found["archive"]


def test_an_archive_is_looked_through_without_keeping_its_agent_waiting(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # fmt: skip
    archive = Archive(None)
    found = ask(tmp_path, monkeypatch, archive, [(0, 10), (60, 120)], read_data=True)
    assert found.ok and "every second from 1970-01-01T00:01:00+00:00 to 1970-01-01T00:02:00+00:00" in found.text
    assert archive.asked == [("check", "--read-data", "--no-lock")]


def test_what_is_forgotten_meanwhile_is_no_damage_and_what_stays_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    gone = CheckFailed("a pack is missing")
    assert ask(tmp_path, monkeypatch, Archive(gone, None), [(60, 120)]).ok
    found = ask(tmp_path, monkeypatch, Archive(gone, CheckFailed("that pack is missing")), [(60, 120)])
    assert (found.ok, found.text) == (False, "that pack is missing")


def test_an_archive_that_is_not_there_or_empty_or_silent_is_not_answered_well(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # fmt: skip
    assert "no repository yet" in ask(tmp_path, monkeypatch, Archive(there=False), []).text
    assert "no second" in ask(tmp_path, monkeypatch, Archive(None), []).text
    silent = Archive(Unreachable("it did not answer"))
    assert ask(tmp_path, monkeypatch, silent, [(60, 120)]).text == "it did not answer"


def test_a_check_of_the_structure_does_not_lift_what_a_check_of_all_data_has_found(tmp_path, monkeypatch):
    rotten = CheckFailed("a pack has changed")
    assert not ask(tmp_path, monkeypatch, Archive(rotten, rotten), [(60, 120)], read_data=True).ok
    assert "--read-data" in ask(tmp_path, monkeypatch, Archive(None), [(60, 120)]).hint
    assert ask(tmp_path, monkeypatch, Archive(None), [(60, 120)], read_data=True).ok
    assert ask(tmp_path, monkeypatch, Archive(None), [(60, 120)]).ok


def test_an_archive_that_ends_before_what_the_agent_has_stored_is_damaged(tmp_path, monkeypatch):
    BackupHome(tmp_path).write("archive.json", '{"repository": "volume", "owner": "ours", "restorable": [60, 125]}')
    assert "has lost its newest segments" in ask(tmp_path, monkeypatch, Archive(None), [(60, 120)]).text


def test_an_archive_is_looked_at_before_the_first_backup_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert ask(tmp_path, monkeypatch, Archive(None), [(60, 120)], backed_up=False).ok


@pytest.mark.parametrize(("age", "ok"), [(timedelta(hours=1), True), (timedelta(hours=-1), False)])
def test_a_backup_that_is_dated_later_than_now_is_no_proof_of_a_fresh_one(age: timedelta, ok: bool, tmp_path: Path) -> None:
    made = BackupEntry("20260630T120000.000Z", "shop", "complete", datetime.now(UTC) - age, "manifest", ())
    found = checks._newest(
        JobContext(JobSetup.model_validate({"stack": "shop", "settings": {}}), BackupHome(tmp_path), lambda _: None), [made]
    )
    assert (found.ok, "the clock went back" in found.text) == (ok, not ok)
