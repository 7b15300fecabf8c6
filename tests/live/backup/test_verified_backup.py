"""`backup create` loads copies of its snapshots while it reads the repository back."""

import json
import signal
from contextlib import nullcontext

from tests.live.backup.test_backup_interrupted import begin
from tests.live.harness import engine
from tests.live.ledger import fill
from tests.smoke.checks import HANG_SECONDS
from tests.waiting import wait_until
from topologies.backup import verified_backup
from topologies.backup.stack_backups import StackBackups
from topologies.errors import ExitCode
from topologies.spec.fields.backup import BackupSettings

LOADING = b"loading it into a scratch server"
READ_BACK = "reading the backup from the repository"


def temporary_objects(stack):
    containers = engine().containers.list(all=True, filters={"name": f"redis-{stack.name}-(scratch|backup-job)"})
    volumes = engine().volumes.list(filters={"name": f"redis-{stack.name}-files"})
    return [found.name for found in (*containers, *volumes)]


def interrupt_while_it_loads(stack, number):
    with begin(stack, "backup", "create") as process:
        assert any(LOADING in line for line in process.stdout)
        process.send_signal(number)
        print(process.stdout.read().decode())
    return process.returncode


def test_the_digest_of_the_copies_is_that_of_the_repository_also_after_interruptions(start):
    stack = start({"topology": "cluster", "replicas": 0, "memory": {"maxmemory": "64mb"}})
    fill(stack.access(), "before", 300)
    assert interrupt_while_it_loads(stack, signal.SIGINT) == ExitCode.INTERRUPTED
    assert temporary_objects(stack) == []

    created = stack.script("backup", "create", "--json").ok()
    assert created.text.index(LOADING.decode()) < created.text.index(READ_BACK)
    assert temporary_objects(stack) == []
    made = json.loads(created.output)
    assert made["digest"]["keys"] == 300
    stored = json.loads(stack.script("backup", "show", made["id"], "--json").ok().output)
    fetched = json.loads(stack.script("backup", "verify", made["id"], "--json").ok().output)
    assert made["digest"]["digest"] == stored["digest"]["digest"] == fetched["digest"]["digest"]

    interrupt_while_it_loads(stack, signal.SIGKILL)
    wait_until("the end of the job", lambda: " ".join(name for name in temporary_objects(stack) if "job" in name), HANG_SECONDS)
    stack.script("backup", "create").ok()
    assert temporary_objects(stack) == []


def test_a_backup_is_verified_on_a_disk_that_is_too_small_for_its_copies(start, monkeypatch):
    stack = start({"topology": "standalone", "memory": {"maxmemory": "64mb"}})
    access, lines = stack.access(), []
    fill(access, "before", 300)
    small = engine().volumes.create(f"{stack.name}-small", driver_opts={"type": "tmpfs", "device": "tmpfs", "o": "size=4k"})
    monkeypatch.setattr(verified_backup, "temporary_volume", lambda *_: nullcontext(small.name))
    try:
        backups = StackBackups(stack.name, BackupSettings(), access)
        made = verified_backup.create_verified(backups, access, lines.append, None)
        _, _, digest = verified_backup.verify_with_digest(backups, access, made.id, print)
    finally:
        stack.remove_volume(small.name)
    assert made.digest["keys"] == digest.all.keys == 300
    assert json.loads(stack.script("backup", "list", "--json").ok().output)[0]["verified"]
    said = "\n".join(lines)
    assert said.index(READ_BACK) < said.index(LOADING.decode())
