"""`backup list` and `backup show` keep every name and number whole in a narrow terminal."""

import pytest

from tests.unit.backup.test_backup_parts import manifest, record
from topologies.backup.job.protocol import BackupSummary
from topologies.backup.rehearsal_result import rehearsal_of
from topologies.commands._backup_tables import print_backup, print_backups

NAME = "20270108T030000.123Z"
PASSED = rehearsal_of({"id": NAME, "state": "passed", "at": 1.8e9, "rto_seconds": 1234.56, "method": "streamed-files"})
FAILED_IN_0_9 = rehearsal_of({"id": NAME, "state": "failed", "at": 1.8e9, "reason": "it took too long"})


@pytest.fixture(params=[80, 120])
def words(request, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", str(request.param))

    def read():
        lines = capsys.readouterr().out.splitlines()
        assert all(len(line) <= request.param or "`" in line for line in lines)
        return " ".join(" ".join(lines).split())

    return read


def test_the_list_has_the_rehearsal_and_the_reason_for_damage(words):
    figures = {"shards": 48, "keys": 123_456_789, "bytes": 10**11, "skew_seconds": 0.04, "engine": "valkey 9.1.10"}
    sound = BackupSummary(NAME, "complete", "", "2027-01-08T04:00:00+00:00", None, **figures)
    damaged = BackupSummary("20270109T030000.123Z", "unfinished", "", None, None, reason="the run was interrupted")
    print_backups([sound, damaged], [PASSED])
    shown = words()
    for text in (f"{NAME} complete", "2027-01-08 passed, 1234.6 s", f"{damaged.id}: the run was interrupted"):
        assert text in shown
    assert "time to restore: 1234.6 s, by its files" in shown


def test_a_backup_shows_its_shards_and_a_failure_of_an_earlier_release(words):
    large = {"slots": ((10923, 16383),), "keys": 123_456_789, "bytes": 10**11, "offset": 10**12, "source": "node-48-2"}
    print_backup(manifest((record(1).model_copy(update=large),)), FAILED_IN_0_9)
    shown = words()
    for text in ("10923-16383", "123,456,789", "93.1 GiB", "last rehearsal: failed", "reason: it took too long"):
        assert text in shown
