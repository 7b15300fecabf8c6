"""Pulumi's output becomes changes or an error with a way out, its exit codes become ours."""

import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.unit.projects import home
from tests.waiting import wait_until
from topologies.errors import Busy, CheckFailed, ExitCode, ToolkitError, Unreachable
from topologies.stack.pulumi_cli.failures import NoPassphrase, NoStack, error_of
from topologies.stack.pulumi_cli.pulumi_stack import changes_in
from topologies.stack.pulumi_cli.terminal import exit_code, run_visibly


@pytest.mark.parametrize(
    ("stderr", "kind", "says"),
    [
        (
            "error: getting stack configuration: get stack secrets manager: incorrect passphrase",
            Unreachable,
            "made with another passphrase",
        ),
        ("error: passphrase must be set with PULUMI_CONFIG_PASSPHRASE", NoPassphrase, "PULUMI_CONFIG_PASSPHRASE_FILE"),
        ("error: no stack named 'cluster' found", NoStack, "no Pulumi stack cluster"),
        ("error: the stack is currently locked by 1 lock(s). Either wait", Busy, "wait until it has ended"),
        ("error: failed to load checkpoint: EOF", Busy, "?metadata=skip"),
        ("error: could not open bucket s3://x", Unreachable, "does not answer"),
        ("error: something\n  else", ToolkitError, "error: something else"),
        ("", ToolkitError, "no reason"),
    ],
)
def test_a_complaint_becomes_a_sentence(stderr: str, kind: type[ToolkitError], says: str) -> None:
    error = error_of(stderr, "cluster", "s3://x", {})
    assert type(error) is kind
    assert says in str(error)


@pytest.mark.parametrize(
    ("code", "ours"),
    [
        (0, ExitCode.OK),
        (1, ExitCode.BROKEN),
        (255, ExitCode.BROKEN),
        (6, ExitCode.UNREACHABLE),
        (8, ExitCode.INTERRUPTED),
        (-signal.SIGINT, ExitCode.INTERRUPTED),
        (-signal.SIGKILL, ExitCode.BROKEN),
    ],
)
def test_exit_codes_are_ours(code: int, ours: ExitCode) -> None:
    assert exit_code(code) == ours


EVENTS = """{"sequence":1,"resourcePreEvent":{}}
{"sequence":2,"summaryEvent":{"resourceChanges":{"create":2,"same":17,"update":1}}}
"""


def test_an_update_returns_what_changed() -> None:
    assert changes_in(EVENTS) == "2 created, 1 updated, 17 unchanged"
    assert changes_in("") == "done"


@pytest.fixture
def fake_pulumi(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """A program called pulumi, to be written by the test, and a backend of its own."""
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    program = tmp_path / "pulumi"
    program.touch(0o755)
    return program


def test_a_failed_update_tells_the_reason_from_its_events(fake_pulumi: Path) -> None:
    event = '{"diagnosticEvent":{"severity":"error","message":"node-1 does not answer: connection refused"}}'
    fake_pulumi.write_text(f"#!/bin/sh\necho '{event}'\necho 'error: update failed' >&2\nexit 255\n")
    with pytest.raises(ToolkitError, match="node-1 does not answer") as error:
        home().up()
    assert type(error.value) is CheckFailed, "it is a node that does not answer, not the backend"


def test_an_update_that_takes_too_long_is_interrupted_and_not_killed(fake_pulumi: Path, tmp_path: Path) -> None:
    done = tmp_path / "done"
    fake_pulumi.write_text(f"#!/bin/sh\ntrap 'touch {done}; exit 1' INT\nwhile :; do sleep 0.05; done\n")
    with pytest.raises(Unreachable, match="took longer than"):
        home().up(seconds=0.5)
    assert done.exists()


def test_an_update_goes_on_when_the_command_that_started_it_is_killed(fake_pulumi: Path, tmp_path: Path) -> None:
    begun, killed, done = (tmp_path / name for name in ("begun", "killed", "done"))
    waits = f"while [ ! -e {killed} ]; do sleep 0.05; done"
    fake_pulumi.write_text(f"#!/bin/sh\ntouch {begun}; {waits}; echo more; echo more >&2; touch {done}\n")
    with subprocess.Popen([sys.executable, "-c", "from tests.unit.projects import home; home().up()"]) as command:
        wait_until("the update", lambda: "" if begun.exists() else "not begun", 10)
        command.kill()
    killed.touch()
    wait_until("the end of the update", lambda: "" if done.exists() else "not there", 10)


def test_a_command_gives_its_own_exit_code() -> None:
    assert run_visibly(["sh", "-c", "exit 7"]) == 7


def test_a_terminated_script_lets_its_child_end_in_order(tmp_path: Path) -> None:
    """SIGTERM reaches the script alone; the child is interrupted, tidies up, and only then the script ends."""
    done, ready = tmp_path / "tidied", tmp_path / "ready"
    child = f"trap 'touch {done}; exit 1' INT; touch {ready}; while :; do sleep 0.05; done"
    program = (
        "from topologies.stack.pulumi_cli.terminal import run_visibly; "
        + f"raise SystemExit(run_visibly(['sh', '-c', {child!r}]) != -2)"
    )
    with subprocess.Popen([sys.executable, "-c", program]) as script:
        for _ in range(200):
            if ready.exists():
                break
            with pytest.raises(subprocess.TimeoutExpired):
                script.wait(0.05)
        script.terminate()
        assert script.wait(10) == 0
    assert done.exists()


def test_a_script_that_is_terminated_while_it_starts_its_child_leaves_none_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    start = subprocess.Popen

    def terminated(command: list[str], **how: Any) -> "subprocess.Popen[bytes]":
        made = start(command, **how)
        os.kill(os.getpid(), signal.SIGTERM)
        return made

    monkeypatch.setattr(subprocess, "Popen", terminated)
    assert run_visibly(["sleep", "60"]) == -signal.SIGINT
