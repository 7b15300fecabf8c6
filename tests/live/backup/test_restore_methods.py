"""The methods of a restore: a rehearsal uses the real one, files are streamed, and half a copy is not opened."""

import json
import os
import time

import pytest

from tests.live.following import follow
from tests.live.ledger import fill, lost, wait_until_durable
from tests.waiting import wait_until
from topologies.backup.job.protocol import Show
from topologies.backup.job.run_job import run_job
from topologies.backup.restore.by_copy import copy_into_closed_stack, restore_by_copy
from topologies.backup.restore.by_files import restore_by_files
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.restore.streamed_exchange import Receivers
from topologies.backup.stack_backups import StackBackups
from topologies.commands.replay import name_of
from topologies.data.scratch_content import snapshot_file
from topologies.errors import ExitCode, ToolkitError
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.program_project import OUTPUTS_VARIABLE

pytestmark = [pytest.mark.live, pytest.mark.full]

SMALL = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}
SLOW_BYTES_PER_SECOND = 5e6


def printed(stack, *words):
    return json.loads(stack.script(*words, "--json").ok().output)


def test_a_rehearsal_follows_the_slots_of_the_real_cluster(start):
    stack = start({"topology": "cluster", **SMALL})
    ledger = fill(stack.access(), "kept", 300)
    wait_until_durable(stack.access())
    even = printed(stack, "backup", "create")["id"]
    stack.script("reshard", "--weights", "1=0.9").ok()
    printed(stack, "backup", "create")

    assert printed(stack, "backup", "rehearse")["method"] == "files"
    assert printed(stack, "restore", "--accept-loss")["proven_by_files"]
    assert lost(stack.access(), ledger) == []
    rehearsed = printed(stack, "backup", "rehearse", even)
    assert (rehearsed["method"], rehearsed["digest_keys"]) == ("keys", 300)


@pytest.fixture
def large(start):
    """A stack with a backup that is larger than all buffers between a job and a receiver."""
    stack = start({"topology": "standalone", **SMALL})
    with application_client(stack.access()) as client:
        for number in range(30):
            client.set(f"large:{number}", os.urandom(1 << 20))
    printed(stack, "backup", "create", "--no-digest")
    backups = StackBackups(stack.name, BackupSettings(), stack.access())
    return backups, run_job(backups, Show("latest"))


def test_streamed_files_survive_a_slow_host_and_one_without_room_says_so(large, monkeypatch):
    def write_slowly(receivers, chunk, write=Receivers.write):
        time.sleep(len(chunk.data) / SLOW_BYTES_PER_SECOND)
        write(receivers, chunk)

    backups, manifest = large
    options = RestoreOptions(replace=True, streams_files=True)
    huge = manifest.model_copy(update={"shards": (manifest.shards[0].model_copy(update={"bytes": 1 << 50}),)})
    with pytest.raises(ToolkitError, match="disk space") as raised:
        restore_by_files(backups, backups.access, huge, print, options=options)
    assert (raised.value.exit_code, observe_stack(backups.access).closed_nodes) == (ExitCode.UNREACHABLE, ())

    monkeypatch.setattr(Receivers, "write", write_slowly)
    assert restore_by_files(backups, backups.access, manifest, print, options=options).key_count == 30


def interrupt(line):
    if line == "copying keys":
        raise KeyboardInterrupt


def test_an_interrupted_replay_is_opened_only_with_consent(start, tmp_path):
    stack = start({"topology": "standalone", **SMALL})
    access = stack.access()
    former = fill(access, "former", 50)
    log = tmp_path / "appendonly.aof"
    log.write_bytes(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n")
    files = [snapshot_file(log, "1")]
    with pytest.raises(KeyboardInterrupt):
        copy_into_closed_stack(access, files, True, name_of(files), say=interrupt)

    stack.script("restore", "--abandon").failed(ExitCode.USAGE)

    follow(Remedy.RESTORE_WITH_LOSS, stack.script("status").failed(ExitCode.MISSED), stack.env, having="--abandon").ok()
    assert lost(access, former) == list(former.acknowledged)


def test_an_interrupted_copy_of_a_backup_stays_closed_until_it_is_continued(start):
    stack = start({"topology": "standalone", **SMALL})
    access = stack.access()
    ledger = fill(access, "kept", 50)
    printed(stack, "backup", "create", "--no-digest")
    backups = StackBackups(stack.name, BackupSettings(), access)
    manifest = run_job(backups, Show("latest"))
    with pytest.raises(KeyboardInterrupt):
        restore_by_copy(backups, access, manifest, interrupt, options=RestoreOptions(replace=True))

    stack.script("restore", "--abandon").failed(ExitCode.USAGE)

    follow(Remedy.RESTORE, stack.script("status").failed(ExitCode.MISSED), stack.env, having=manifest.id).ok()
    assert lost(access, ledger) == []


@pytest.mark.parametrize("restore", [restore_by_files, restore_by_copy])
def test_an_interrupted_restore_into_another_stack_is_continued_from_its_source(start, tmp_path, restore):
    def interrupt_once_closed(line):
        if line.startswith(("copying keys", "exchanging the files")):
            raise KeyboardInterrupt

    source, target = (start({"topology": "standalone", **SMALL}) for _ in range(2))
    ledger = fill(source.access(), "kept", 50)
    printed(source, "backup", "create", "--no-digest")
    backups = StackBackups(source.name, BackupSettings(), source.access())
    manifest = run_job(backups, Show("latest"))
    with pytest.raises(KeyboardInterrupt):
        restore(backups, target.access(), manifest, interrupt_once_closed, options=RestoreOptions())
    target.container("node-1").restart(timeout=10)
    wait_until("the node", lambda: observe_stack(target.access()).of("node-1").problem, 60)

    both = tmp_path / "both.json"
    both.write_text(json.dumps({"source": source.outputs(), "target": target.outputs()}))
    target.extra_env[OUTPUTS_VARIABLE] = str(both)
    follow(Remedy.RESTORE, target.script("status").failed(ExitCode.MISSED), target.env, having="--into").ok()
    assert lost(target.access(), ledger) == []
