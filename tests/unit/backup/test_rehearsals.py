"""The last rehearsal stays known when its backup is pruned, and one that is unreadable hides no other."""

import json
from datetime import UTC, datetime
from types import SimpleNamespace

from topologies.backup.job.protocol import ListRehearsals
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.rehearsals import list_rehearsals
from topologies.errors import CheckFailed


def note(backup, state, at):
    return {"id": backup, "state": state, "at": at}


def listed(stored, last):
    def text(entry, _file):
        if stored[entry] is None:
            raise CheckFailed("damaged")
        return json.dumps(stored[entry])

    entries = [BackupEntry(name, "shop", "complete", datetime.now(UTC), None, (), rehearsal=name) for name in stored]
    home = SimpleNamespace(status=lambda: {"last_rehearsal": last})
    job = SimpleNamespace(entries=lambda: entries, text=text, home=home, report=print)
    return [(rehearsal.backup, rehearsal.result) for rehearsal in list_rehearsals(job, ListRehearsals())]


def test_the_newest_is_last_even_if_its_backup_is_gone():
    assert listed({"b": note("b", "passed", 1)}, note("a", "failed", 2)) == [("b", "passed"), ("a", "failed")]


def test_the_later_of_two_notes_counts():
    assert listed({"a": note("a", "passed", 1)}, note("a", "failed", 2)) == [("a", "failed")]
    assert listed({"a": note("a", "failed", 2)}, note("a", "passed", 1)) == [("a", "failed")]


def test_an_unreadable_note_is_reported(capsys):
    assert listed({"a": None, "b": note("b", "passed", 1)}, None) == [("b", "passed")]
    assert "backup a cannot be read" in capsys.readouterr().out
