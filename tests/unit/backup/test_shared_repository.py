"""Two machines with a stack of the same name and one repository, as after `import-key` for a trial restore: neither removes, nor
takes for its own, what the other has backed up."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.unit.backup.test_backup_parts import manifest
from tests.unit.projects import checkout
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import ExportKey, ImportKey, Prune
from topologies.backup.repository import pruning
from topologies.backup.repository.catalogue import BackupEntry, entries, tags_of
from topologies.backup.repository.exported_key import export_key, import_key
from topologies.backup.repository.home import BackupHome
from topologies.backup.repository.restic import RepositoryEntry
from topologies.backup.stack_backups import StackBackups
from topologies.commands import backup as command
from topologies.errors import InvalidInput, Unreachable
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.stack import Stack

PHRASE = "correct horse battery"
SETTINGS = BackupSettings.model_validate({"retention": {"last": 1, "daily": 1, "weekly": 0, "monthly": 0}})
NEW = StackBackups("shop", SETTINGS, configured_owner="new")
DAYS = ("20260628", "20260629", "20260630")


def made(day: str, owner: str, state: str = "complete") -> BackupEntry:
    at = datetime.strptime(day, "%Y%m%d").replace(tzinfo=UTC)
    return BackupEntry(f"{day}-{owner}", "shop", state, at, "m", (f"{day}-{owner}-1",), owner=owner)


KNOWN = [made(day, owner) for day in DAYS for owner in ("ours", "theirs")] + [made("20260701", "theirs", "unfinished")]


def job(folder: Path, monkeypatch: pytest.MonkeyPatch, backups: StackBackups | None = None) -> JobContext:
    """A job of a stack that is not up."""
    request = (backups or StackBackups("shop", SETTINGS, configured_owner="ours")).setup()
    folder.mkdir(exist_ok=True)
    found = JobContext(request, BackupHome(folder), lambda _: None)
    monkeypatch.setattr(found, "entries", lambda: list(KNOWN))
    monkeypatch.setattr(found, "damage", lambda _: "")
    monkeypatch.setattr(found, "complete_manifest", lambda entry: manifest((), id=entry.id))
    monkeypatch.setattr(pruning, "read_completely", lambda *_: None)
    return found


def test_pruning_leaves_the_backups_of_another_machine_alone_also_one_that_is_being_made(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    judged = {one.id: one.keep for one in pruning.prune(job(tmp_path, monkeypatch), Prune(dry_run=True))}
    assert judged == {"20260628-ours": False, "20260629-ours": False, "20260630-ours": True}


def test_a_stack_that_is_down_and_has_no_backup_yet_removes_none(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The repository had a single owner, the other machine, so all of its backups counted as this stack's own."""

    def down(_: str) -> None:
        raise Unreachable("stack shop is not up")

    stack = checkout(
        tmp_path, shop="{topology: standalone, backup: {retention: {last: 1, daily: 0, weekly: 0, monthly: 0}}}"
    ).stack("shop")
    stack.config.create()
    monkeypatch.setattr(Stack, "access", down)
    pruning_job = job(tmp_path, monkeypatch, command.backups_of(stack))
    monkeypatch.setattr(pruning_job, "entries", lambda: [entry for entry in KNOWN if entry.owner == "theirs"])
    assert pruning.prune(pruning_job, Prune(dry_run=False)) == []


def test_backups_of_a_known_stack_are_not_removed_by_somebody_unknown(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert pruning.prune(job(tmp_path, monkeypatch, StackBackups("shop", SETTINGS)), Prune(dry_run=False)) == []


def test_the_latest_backup_of_another_machine_is_not_restored_in_place_of_ones_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(InvalidInput, match=r"made by another stack called shop.* own latest is 20260630-ours"):
        job(tmp_path, monkeypatch).find("latest")
    assert job(tmp_path, monkeypatch).find("20260629-theirs").owner == "theirs"
    assert job(tmp_path, monkeypatch, NEW).find("latest").id == "20260630-theirs", "a new machine has none of its own yet"


def test_backups_of_earlier_releases_belong_to_the_machine_whose_password_they_have(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = tags_of("shop", "1", "shard"), tags_of("shop", "2", "shard", owner="ours")
    found = entries([RepositoryEntry(id=tags["set"], time=datetime.now(UTC), tags=tags) for tags in (old, new)], "shop")
    first, second = (job(tmp_path / name, monkeypatch) for name in ("first", "second"))
    first.home.store_secret("password", "the password")
    for one in (first, second):
        import_key(one, ImportKey(export_key(first, ExportKey(PHRASE)), PHRASE, replace=False))
    for one, own in ((first, ["", "ours"]), (second, ["ours"])):
        monkeypatch.setattr(one, "entries", lambda: found)
        assert [entry.owner for entry in one.own_entries()] == own
