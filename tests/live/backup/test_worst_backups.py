"""States in which `backup verify` and `backup rehearse` must not exit with 0."""

import sys

from tests.live.harness import run
from tests.live.ledger import fill
from topologies.errors import ExitCode

SMALL = {"topology": "standalone", "memory": {"maxmemory": "64mb"}}
PASSPHRASE = "a passphrase for the exported key\n"


def test_a_rehearsal_with_an_exported_key_keeps_the_objective(make, tmp_path):
    stack = make({**SMALL, "backup": {"objectives": {"rto_seconds": 0.01}}})
    fill(stack.access(), "before", 30)
    stack.script("backup", "create").ok()
    (tmp_path / "key").write_text(stack.script("backup", "export-key", text=PASSPHRASE).ok().output)
    command = [sys.executable, "scripts/backup.py", "rehearse", "--key", str(tmp_path / "key")]
    run(command, stack.env, 300, PASSPHRASE).failed(ExitCode.MISSED).says("rto_seconds is 0.01")
