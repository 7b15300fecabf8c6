"""States in which `backup verify` and `backup rehearse` must not exit with 0."""

import json
import sys

from tests.live.harness import run
from tests.live.ledger import fill
from topologies.backup.job.protocol import Record
from topologies.backup.job.run_job import run_job
from topologies.backup.stack_backups import StackBackups
from topologies.errors import ExitCode
from topologies.spec.fields.backup import BackupSettings

SMALL = {"topology": "standalone", "memory": {"maxmemory": "64mb"}}
PASSPHRASE = "a passphrase for the exported key\n"


def test_a_rehearsal_with_an_exported_key_keeps_the_objective(make, tmp_path):
    stack = make({**SMALL, "backup": {"objectives": {"rto_seconds": 0.01}}})
    fill(stack.access(), "before", 30)
    stack.script("backup", "create").ok()
    (tmp_path / "key").write_text(stack.script("backup", "export-key", text=PASSPHRASE).ok().output)
    command = [sys.executable, "scripts/backup.py", "rehearse", "--key", str(tmp_path / "key")]
    run(command, stack.env, 300, PASSPHRASE).failed(ExitCode.MISSED).says("rto_seconds is 0.01")


def test_checksums_alone_do_not_clear_a_backup_whose_data_has_failed(start):
    stack = start(SMALL)
    fill(stack.access(), "before", 30)
    made = json.loads(stack.script("backup", "create", "--json").ok().output)
    backups = StackBackups(stack.name, BackupSettings(), stack.access())
    run_job(backups, Record(made["id"], "digest", "passed", {**made["digest"], "parts": {}}))

    stack.script("backup", "verify").failed(ExitCode.MISSED).says("is damaged")
    stack.script("backup", "verify", "--no-digest").failed(ExitCode.MISSED).says("is damaged")
    assert json.loads(stack.script("backup", "list", "--json").ok().output)[0]["state"] == "damaged"

    run_job(backups, Record(made["id"], "digest", "passed", made["digest"]))
    stack.script("backup", "verify").ok().says("digest compared")
    assert json.loads(stack.script("backup", "list", "--json").ok().output)[0]["state"] == "complete"
