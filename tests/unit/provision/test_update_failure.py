"""A failed update reaches the user as one error with its own exit code. A script plays Pulumi."""

import json
import os
import sys

import pytest

from tests.unit.projects import home
from tests.unit.provision.test_update_progress import CONTAINER, said, urn
from topologies.errors import ExitCode, ToolkitError
from topologies.provision.lifecycle.update_progress import run_update
from topologies.remedies import Remedy

AGAIN = "`redis-topologies up --stack shop`"
NOISE = (said("error", "an unhandled error occurred: Program exited with non-zero exit code: 1"), said("error", "update failed"))
FAILING_PROVIDER = """
from topologies import errors
from topologies.stack.pulumi_cli.provider_errors import _plain_errors
try:
    with _plain_errors():
        raise {error}
except RuntimeError as error:
    print(json.dumps({{"diagnosticEvent": {{"severity": "error", "message": str(error)}}}}))
"""


@pytest.fixture
def pulumi(monkeypatch, tmp_path):
    """Writes a `pulumi` whose provider raises `errors`, and which prints `events` and `stderr`."""
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")

    def write(errors=(), events=(), stderr="", code=1):
        lines = [f"#!{sys.executable}", "import json, sys", *(FAILING_PROVIDER.format(error=error) for error in errors)]
        lines += [f"print({json.dumps(event)!r}, flush=True)" for event in events]
        lines += [f"print({stderr!r}, file=sys.stderr)", f"sys.exit({code})"]
        (tmp_path / "pulumi").write_text("\n".join(lines))
        (tmp_path / "pulumi").chmod(0o755)

    return write


def failure(*options):
    with pytest.raises(ToolkitError) as raised:
        run_update(home(), ["up", *options], print, Remedy.UP("shop"))
    return raised.value.exit_code, str(raised.value)


@pytest.mark.parametrize(
    ("error", "code", "message"),
    [
        ("errors.InvalidInput('it does not fit', ('too big',))", ExitCode.INVALID, "it does not fit\n  - too big"),
        ("errors.Busy('a restore runs')", ExitCode.BUSY, "a restore runs"),
        ("errors.NotOurs('a stranger answers')", ExitCode.UNREACHABLE, "a stranger answers"),
        ("errors.ToolkitError('node-1 answers OOM')", ExitCode.MISSED, "node-1 answers OOM"),
        ("ConnectionError('Docker has gone')", ExitCode.UNREACHABLE, "Docker has gone"),
        ("KeyError('node')", ExitCode.BROKEN, "KeyError: 'node'"),
    ],
)
def test_an_error_of_ours_is_the_whole_message(error, code, message, pulumi, capfd):
    pulumi([error, error], NOISE, "error: update failed")
    assert failure() == (code, message)
    assert capfd.readouterr() == ("", "")


def test_the_exit_code_is_the_same_with_pulumi_s_own_output_and_inside_another_command(pulumi):
    pulumi(["errors.Busy('a restore runs')"], NOISE)
    assert failure("--diff") == (ExitCode.BUSY, "a restore runs")
    with pytest.raises(ToolkitError, match=r"^a restore runs$") as raised:
        home().up()
    assert raised.value.exit_code == ExitCode.BUSY


def test_a_refusal_does_not_hide_a_bug(pulumi):
    pulumi(["errors.Busy('a restore runs')", "KeyError('node')"])
    assert failure() == (ExitCode.BROKEN, "a restore runs\nKeyError: 'node'")


def test_an_error_of_docker_is_told_once_in_docker_s_words(pulumi):
    reason, node = "Unable to start container: port is already allocated", urn(CONTAINER, "node-1")
    wrapped = (
        f"  sdk-v2/provider2.go:572: sdk.helper_schema: {reason}: provider=docker@4.11.0",
        f"creating {node}: 1 error occurred:\n\t* {reason}",
    )
    pulumi(events=[*(said("error", text, urn=node) for text in wrapped), *NOISE])
    assert failure() == (ExitCode.UNREACHABLE, f"Docker failed on node-1: {reason}; when that is solved, run {AGAIN}")


@pytest.mark.parametrize(
    ("text", "code", "words"),
    [
        ("error: unknown flag: --fast", ExitCode.USAGE, "unknown flag: --fast"),
        ("error: the stack is currently locked by 1 lock(s)", ExitCode.BUSY, AGAIN),
        ("error: no changes were expected but changes occurred", ExitCode.MISSED, "no changes were expected"),
        ("Traceback (most recent call last):\nKeyError: 1", ExitCode.BROKEN, "KeyError: 1"),
        ("", ExitCode.UNKNOWN, AGAIN),
    ],
)
def test_a_failure_of_pulumi_itself_has_its_exit_code(text, code, words, pulumi):
    pulumi(stderr=text)
    found, message = failure()
    assert found == code and words in message


def test_a_successful_update_shows_what_was_held_back(pulumi, capfd):
    pulumi(stderr="warning: a new version is available", code=0)
    assert run_update(home(), ["up"], print, Remedy.UP("shop")) == ExitCode.OK
    assert capfd.readouterr().err == "warning: a new version is available\n"
