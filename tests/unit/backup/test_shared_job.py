"""One job finds a backup and exchanges the files. The job's real main program runs here, with handlers that touch nothing."""

import sys
from contextlib import closing
from unittest.mock import MagicMock

import pytest

from tests.unit.backup.test_restore import WHOLE, inventory, manifest
from topologies.backup.job import run_job as jobs
from topologies.backup.job.protocol import Exchange
from topologies.backup.restore import by_files
from topologies.backup.stack_backups import StackBackups
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.inventory import Access, Credentials

ACCESS = Access(inventory=inventory("cluster"), credentials=Credentials.of({"backup": "secret"}))
BACKUPS = StackBackups("shop", BackupSettings(), ACCESS)
JOB = """
import json, sys
from unittest.mock import MagicMock
from topologies.backup.job import main
from topologies.backup.restore import exchange_files
sys.stdin.buffer.readline()
main.BackupHome, main.JobContext, exchange_files.exchange = MagicMock(), MagicMock(), lambda *_: {"node": "stamp"}
main.JobContext().found.return_value = json.loads(sys.argv[1])
main.main()
"""


@pytest.fixture
def started(monkeypatch):
    """The descriptions of all containers that were started."""
    found, command = [], [sys.executable, "-c", JOB, manifest(WHOLE).model_dump_json()]
    monkeypatch.setattr(jobs, "run_command", lambda description: found.append(description) or command)
    monkeypatch.setattr(jobs, "pack", lambda _: b"code")
    monkeypatch.setattr(jobs, "create_volumes", lambda *_: None)
    monkeypatch.setattr(jobs, "docker_client", lambda _: MagicMock())
    monkeypatch.setattr(by_files.StackEngines, "absent", lambda *_: [])
    return found


def restore(exchanging):
    with closing(jobs.JobContainer()) as job:
        chosen = by_files.choose_backup(BACKUPS, ACCESS, "latest", job)
        assert jobs.run_job(exchanging, Exchange(chosen.id, [], [], aof=True), container=job) == {"node": "stamp"}


def test_a_restore_starts_one_container(started):
    restore(by_files._with_volumes(BACKUPS, ACCESS))
    assert len(started) == 1


def test_a_request_that_needs_other_mounts_gets_another_container(started):
    restore(BACKUPS)
    assert len(started) == 2


def test_the_volume_of_a_missing_node_is_not_mounted_to_find_the_backup(started, monkeypatch):
    lost = ACCESS.inventory.data_nodes[0]
    monkeypatch.setattr(by_files.StackEngines, "absent", lambda *_: [lost])
    by_files.choose_backup(BACKUPS, ACCESS, "latest", jobs.JobContainer())
    assert lost.volume not in [mount.source for mount in started[0].mounts]


@pytest.mark.usefixtures("started")
def test_a_waiting_job_ends_by_itself_when_its_input_ends():
    with closing(jobs.JobContainer()) as job:
        by_files.choose_backup(BACKUPS, ACCESS, "latest", job)
        process = job._process
    assert process.returncode == 0


@pytest.mark.usefixtures("started")
def test_a_waiting_job_ends_even_if_it_misses_its_own_signal(monkeypatch):
    deaf = JOB.replace("main.main()", "main.os.kill = lambda *_: None; main.main()")
    monkeypatch.setattr(jobs, "run_command", lambda _: [sys.executable, "-c", deaf, manifest(WHOLE).model_dump_json()])
    test_a_waiting_job_ends_by_itself_when_its_input_ends()
