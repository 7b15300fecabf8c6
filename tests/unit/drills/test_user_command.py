"""The user's own command in a drill: its verdict, its output, and its end."""

import math
import os

import pytest

from topologies.drills.judge.unavailability import ShardWindow
from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.files import COMMAND_LOG
from topologies.drills.report.journal import CommandResult
from topologies.drills.user_command import UserCommand, judge_command, running, unless_ended_early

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


@pytest.mark.parametrize(
    ("ended", "verdict", "expected"),
    [(0.01, "true", "unknown"), (4.9, "true", "unknown"), (5.5, "true", "true"), (9, "true", "true"), (0.01, "false", "false")],
)
def test_a_command_that_ended_before_writes_were_back_has_not_passed(ended, verdict, expected):
    window = ShardWindow(1, "main", True, ((0.1, 6.0), (20.0, 20.2)), 6.1, 5.9, 5.9, True, 100, 50, 0, 0)
    result = CommandResult(
        repetition=1, command="load", exit_code=0, seconds=9, verdict=verdict, sentence="", seconds_after_fault=ended
    )
    assert unless_ended_early(result, [window]).verdict == expected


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
