"""The conversation between a caller and a job, with a plain process in place of the container."""

import json
import subprocess
import sys
from contextlib import closing
from typing import get_type_hints
from unittest.mock import MagicMock

import pytest

from topologies.backup.job import protocol, run_job
from topologies.backup.job.main import HANDLERS
from topologies.backup.job.protocol import Exchange, JobSetup, Request, WantedFile, decode, encode
from topologies.backup.stack_backups import StackBackups
from topologies.errors import CheckFailed, ExitCode, Unreachable
from topologies.spec.fields.backup import BackupSettings

BACKUPS = StackBackups("shop", BackupSettings())
EXCHANGE = Exchange("20260101", [WantedFile("node-1", "snapshot", "shard-1.rdb", 9, "0" * 64)], ["node-2"], aof=True)


@pytest.fixture
def job(monkeypatch):
    """Replaces the container by a process that reads its input and sends messages. After `Prepared` it reads a line."""

    def answering(*messages):
        steps = ["import sys; [input() for _ in range(3)]; print('a warning')"]
        for message in messages:
            steps.append(f"print({encode(message).decode().strip()!r}, flush=True)")
            steps += ["input()"] if isinstance(message, protocol.Prepared) else []
        monkeypatch.setattr(run_job, "run_command", lambda _: [sys.executable, "-c", "\n".join(steps)])

    monkeypatch.setattr(run_job, "pack", lambda _: b"code")
    monkeypatch.setattr(run_job, "create_volumes", lambda *_: None)
    monkeypatch.setattr(run_job, "docker_client", lambda _: MagicMock())
    return answering


@pytest.mark.parametrize("kind", Request.__subclasses__(), ids=lambda kind: kind.__name__)
def test_each_request_has_a_handler_with_its_result_type(kind):
    _, request, result = get_type_hints(HANDLERS[kind]).values()
    assert (request, result) == (kind, kind.result_type())


def test_a_request_arrives_as_it_was_sent():
    assert decode(encode(EXCHANGE), Request) == EXCHANGE


def test_the_result_has_its_type_and_progress_becomes_lines(job):
    done = protocol.Verification("20260101", 9, 0.5)
    job(protocol.Heartbeat(), protocol.Line("reading"), protocol.Transfer("shard 1", 1024, 2048), protocol.Done(done))
    lines = []
    assert run_job.run_job(BACKUPS, protocol.Verify("latest"), lines.append) == done
    assert lines == ["reading", "shard 1: 1.0 KiB of about 2.0 KiB"]


def test_a_prepared_job_continues_after_the_caller_has_acted(job):
    job(protocol.Prepared(), protocol.Line("swapped"), protocol.Swapped(), protocol.Done({}))
    steps = []
    run_job.run_job(
        BACKUPS, EXCHANGE, steps.append, on_prepared=lambda: steps.append("stop"), on_swapped=lambda: steps.append("start")
    )
    assert steps == ["stop", "swapped", "start"]


def test_a_prepared_job_is_not_continued_when_the_caller_fails(job, monkeypatch):
    def fail():
        raise CheckFailed("a node does not stop")

    job(protocol.Prepared(), protocol.Done(None))
    sent = []
    monkeypatch.setattr(run_job, "_send", lambda process, line, send=run_job._send: (sent.append(line), send(process, line)))
    with pytest.raises(CheckFailed, match="does not stop"):
        run_job.run_job(BACKUPS, EXCHANGE, on_prepared=fail)
    assert len(sent) == 1, "only the request"


@pytest.mark.usefixtures("job")
def test_chunks_arrive_byte_for_byte_between_other_messages(monkeypatch):
    chunks = [protocol.Chunk("node-1", bytes(range(256)) + encode(protocol.Done(None))), protocol.Chunk("node-2", b"\n")]
    output = b"".join(map(encode, [chunks[0], protocol.Heartbeat(), chunks[1], protocol.Done(None)]))
    program = f"import sys; [input() for _ in range(3)]; sys.stdout.buffer.write({output!r})"
    monkeypatch.setattr(run_job, "run_command", lambda _: [sys.executable, "-c", program])
    received = []
    with closing(run_job.JobContainer()) as container:
        run_job.run_job(BACKUPS, protocol.Send("20260101", []), on_chunk=received.append, container=container)
    assert received == chunks


def test_the_error_of_a_job_keeps_its_exit_code(job):
    job(protocol.Failed("another job is at work", ExitCode.BUSY))
    with pytest.raises(run_job.JobFailed, match="another job") as raised:
        run_job.run_job(BACKUPS, protocol.Create())
    assert raised.value.exit_code == ExitCode.BUSY


def test_a_job_that_hangs_is_given_up(monkeypatch):
    monkeypatch.setattr(run_job, "SILENCE_SECONDS", 0.1)
    pipe = subprocess.PIPE
    with (
        subprocess.Popen(["sleep", "60"], stdin=pipe, stdout=pipe, stderr=pipe) as process,
        pytest.raises(Unreachable, match="has not answered"),
    ):
        run_job._converse(process, b"\n", lambda _: None)


def test_secrets_appear_in_no_repr_and_no_validation_error():
    secret = "s3cr3t-value"
    setup = JobSetup(stack="shop", settings=BackupSettings(), passwords={"backup": secret})
    assert secret not in repr(
        [setup, protocol.StoreSecret("a", secret), protocol.ExportKey(secret), protocol.ImportKey("", secret)]
    )
    with pytest.raises(ValueError, match="settings") as raised:
        JobSetup.model_validate_json(json.dumps({"passwords": {"b": secret}}))
    assert secret not in str(raised.value)


def test_the_setup_that_an_earlier_release_gave_its_agent_is_read():
    written = {"do": "agent", "stack": "shop", "settings": {"schedule": "0 3 * * *"}, "passwords": {"backup": "x"}, "users": {}}
    assert JobSetup.model_validate_json(json.dumps(written)).settings.schedule == "0 3 * * *"
