"""The user's own command in a drill: its verdict, its output, and its end."""

import math
import os

import pytest

from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.files import COMMAND_LOG
from topologies.drills.user_command import UserCommand, judge_command, running

CONNECTION = {
    "username": "app", "password": "s3cret", "network": "shop", "ca": "CERTIFICATE",
    "host": {"url": "rediss://app:s3cret@127.0.0.1:7000/0"},
}  # fmt: skip


@pytest.mark.parametrize(
    ("code", "was_stopped", "saw_fault", "verdict"),
    [
        (0, False, True, Verdict.TRUE),
        (0, True, True, Verdict.TRUE),
        (1, False, True, Verdict.FALSE),
        (-11, False, True, Verdict.FALSE),
        (-15, True, True, Verdict.UNKNOWN),
        (0, False, False, Verdict.UNKNOWN),
        (127, False, False, Verdict.UNKNOWN),
    ],
)
def test_only_a_command_that_saw_the_fault_and_exited_with_0_has_passed(code, was_stopped, saw_fault, verdict):
    assert judge_command(code, was_stopped, saw_fault, has_connected=True)[0] is verdict


@pytest.mark.parametrize(("code", "verdict"), [(0, Verdict.UNKNOWN), (1, Verdict.FALSE)])
def test_a_command_that_had_not_connected_before_the_fault_cannot_pass(code, verdict):
    assert judge_command(code, was_stopped=False, saw_fault=True, has_connected=False)[0] is verdict


def test_it_gets_the_connection_and_its_output_is_kept_without_the_password(tmp_path):
    with running(UserCommand('echo "$REDIS_URL"; cat "$REDIS_CA_FILE" >&2; exit 3', CONNECTION)) as command:
        result = command.result(1, 0.0, tmp_path)
    assert (result.exit_code, result.verdict) == (3, Verdict.FALSE)
    assert result.last_lines == ("rediss://app:***@127.0.0.1:7000/0", "CERTIFICATE")
    assert (tmp_path / COMMAND_LOG).read_text() == "\n".join(result.last_lines)


def test_other_passwords_of_the_command_reach_no_report(tmp_path, monkeypatch):
    monkeypatch.setenv("API_TOKEN", "from-variable")
    line = 'DB_PASSWORD=hunter2; echo $DB_PASSWORD "$API_TOKEN" postgres://shop:in%40url@db; set -x; : --password flagged'
    with running(UserCommand(line, CONNECTION)) as command:
        result = command.result(1, 0.0, tmp_path)
    report = result.model_dump_json() + (tmp_path / COMMAND_LOG).read_text()
    assert "postgres://shop:***@db" in report
    assert [secret for secret in ("hunter2", "from-variable", "in%40url", "flagged") if secret in report] == []


def test_it_does_not_inherit_the_sentinels_of_another_stack(tmp_path, monkeypatch):
    monkeypatch.setenv("REDIS_SENTINELS", "production.example:26379")
    with running(UserCommand('echo "${REDIS_SENTINELS-none}"', CONNECTION)) as command:
        assert command.result(1, 0.0, tmp_path).last_lines == ("none",)


def test_a_command_that_ended_before_the_fault_is_unknown(tmp_path):
    with running(UserCommand("true", CONNECTION)) as command:
        assert command.result(1, math.inf, tmp_path).verdict is Verdict.UNKNOWN


def test_what_the_command_started_ends_with_the_drill(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with running(UserCommand(f"sleep 600 > {tmp_path}/pipe & wait", CONNECTION)):
        pipe = (tmp_path / "pipe").open()
    with pipe:
        assert pipe.read() == "", "its last writer has ended"
