"""The part of the agent that archives: a password that is not for a repository is not kept, and what status is told then."""

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from tests.unit.backup.test_backup_parts import inventory
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import JobSetup
from topologies.backup.point_in_time import archiver as module
from topologies.backup.point_in_time.archiver import archive_repository
from topologies.backup.repository.home import ARCHIVE_STATE, BackupHome
from topologies.errors import Unreachable
from topologies.spec.fields.backup import BackupSettings


def work(folder: Path, repository: str = "rest:https://host:8000/") -> Any:
    told = {
        "stack": "shop",
        "settings": BackupSettings(point_in_time=True, repository=repository).model_dump(mode="json"),
        "inventory": inventory("standalone").model_dump(mode="json"),
        "passwords": {"backup": "secret"},
    }
    return module.ArchiveWorker(JobContext(JobSetup.model_validate(told), BackupHome(folder), lambda _: None), lambda _: None)


def _refuse() -> None:
    raise Unreachable("another password")


def test_the_archive_has_a_repository_of_its_own_with_the_same_password(tmp_path: Path) -> None:
    session = work(tmp_path)._job
    found = archive_repository(session)
    assert found.location == "rest:https://host:8000/point-in-time/"
    assert found._environment["RESTIC_PASSWORD_FILE"] == session.repository._environment["RESTIC_PASSWORD_FILE"]


def test_secrets_that_are_stored_while_the_agent_works_are_used(tmp_path: Path) -> None:
    session = work(tmp_path)._job
    repositories = (session.repository, archive_repository(session))
    assert all("RESTIC_REST_PASSWORD" not in one._environment for one in repositories)
    session.home.store_secret("RESTIC_REST_PASSWORD", "secret")
    assert all(one._environment["RESTIC_REST_PASSWORD"] == "secret" for one in repositories)


MISSING, REFUSING = SimpleNamespace(exists=lambda: False), SimpleNamespace(exists=_refuse)


@pytest.mark.parametrize("known", [True, False])
@pytest.mark.parametrize(("backups", "archive"), [(MISSING, REFUSING), (REFUSING, MISSING)])
def test_a_new_password_is_kept_only_where_it_opens_both_repositories(
    tmp_path: Path, known: bool, backups: Any, archive: Any
) -> None:
    one = work(tmp_path, "volume")
    one._job.repository = backups
    if known:
        with one._job.home.ensured_password():
            pass
    with pytest.raises(Unreachable):
        one._begin(SimpleNamespace(prepare=lambda: None), archive)
    assert one._job.home.password_file.exists() == known


def test_a_password_stays_when_the_server_goes_away_after_a_repository_was_made_with_it(tmp_path: Path) -> None:
    """The next password did not open it, and the archive never began."""
    one = work(tmp_path)
    one._job.repository = MISSING
    with pytest.raises(Unreachable):
        one._begin(SimpleNamespace(prepare=_refuse), MISSING)
    assert one._job.home.password_file.exists()


def test_status_keeps_what_was_known_before_a_failure(tmp_path: Path) -> None:
    one = work(tmp_path)
    one._known = {"current_until": 1000.0, "restorable": [900, 999]}
    one._tell("repository", ["the repository is away"])
    one._note()
    told = json.loads((tmp_path / ARCHIVE_STATE).read_text())
    assert (told["current_until"], told["restorable"], told["problems"]) == (1000.0, [900, 999], ["the repository is away"])


class Uploader:
    """Stores whatever comes. Removing fails, as at a server that only takes new entries."""

    current_until = 1000.0

    def __init__(self) -> None:
        self.calls: list[str] = []

    def step(self) -> bool:
        self.calls.append("step")
        return False

    def restorable(self) -> tuple[int, int]:
        return 900, 999

    def problems(self) -> list[str]:
        return []

    def tidy(self) -> None:
        self.calls.append("tidy")
        raise Unreachable("403 Forbidden")


def test_storing_goes_on_when_nothing_can_be_removed_and_removing_is_not_tried_each_time(tmp_path: Path) -> None:
    one, uploader = work(tmp_path), Uploader()
    one._uploader = uploader
    for _ in range(3):
        one.store_once()
    assert uploader.calls == ["step", "tidy", "step", "step"]
    assert one._uploader is uploader, "opening the repository anew costs more each time"
    assert json.loads((tmp_path / ARCHIVE_STATE).read_text())["problems"] == ["403 Forbidden"]
