"""The log file and -v: useful after a failure, bounded, and without secrets."""

import logging
import os
import subprocess
import sys

import pytest

from topologies.commands import _log
from topologies.commands._command import exit_code
from topologies.commands.main import app

PASSWORD = "c0ffee12" * 8
FAILS = """
from topologies.commands._command import run
def main(words: list[str], source: str = ""):
    raise ValueError(f"cannot reach {source}")
run(main)
"""
log = logging.getLogger("topologies.example")


@pytest.fixture(autouse=True)
def own_handlers(monkeypatch):
    monkeypatch.setattr(logging.getLogger("topologies"), "handlers", [logging.NullHandler()])


def failed_command(state):
    command = [sys.executable, "-c", FAILS, "AUTH", "hunter2", "--source=redis://app:hunter2@10.0.0.5"]
    return subprocess.run(command, env=os.environ | {"XDG_STATE_HOME": str(state)}, capture_output=True, text=True, check=False)


def test_an_unexpected_error_leaves_its_traceback_in_the_file_that_it_names(tmp_path):
    done, file = failed_command(tmp_path), tmp_path / "redis-topologies" / "log" / "redis-topologies.log"
    assert (done.returncode, str(file) in done.stderr, "Traceback" in done.stderr) == (30, True, False)
    assert "Traceback" in file.read_text() and "ValueError: cannot reach redis://***@10.0.0.5" in file.read_text()
    assert "hunter2" not in file.read_text() + done.stderr
    assert [path.stat().st_mode & 0o777 for path in (file, *file.parents[:2])] == [0o600, 0o700, 0o700]


def test_a_command_runs_where_no_log_can_be_written(tmp_path):
    (tmp_path / "file").touch()
    assert failed_command(tmp_path / "file").stderr.endswith("REDIS_TOPOLOGIES_DEBUG=1 to see where.\n")


def test_the_files_are_bounded(tmp_path, monkeypatch):
    monkeypatch.setattr(_log, "FILE_BYTES", 1000)
    _log.start_log(tmp_path / "all.log", [])
    for number in range(200):
        log.debug("line %d", number)
    assert [file.stat().st_size <= 1000 for file in tmp_path.iterdir()] == [True] * 3
    assert (tmp_path / "all.log").read_text().endswith("line 199\n")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"user app on >{PASSWORD}", "user app on >***"),
        (f"image sha256:{PASSWORD}", f"image sha256:{PASSWORD}"),
        ("rest:https://me:p@ss@host/repo", "rest:https://***@host/repo"),
        ("Login(user='app', password='a b')", "Login(user='app', password=***)"),
        ('{"AWS_SECRET_ACCESS_KEY": "x/y"}', '{"AWS_SECRET_ACCESS_KEY": ***}'),
        ("a -----BEGIN EC PRIVATE KEY-----\nMHc\n-----END EC PRIVATE KEY----- b", "a *** b"),
        ("wrong: from-the-environment", "wrong: ***"),
    ],
)
def test_secrets_are_masked(text, expected, monkeypatch):
    monkeypatch.setenv("REDIS_SOURCE_PASSWORD", "from-the-environment")
    assert _log.masked(text) == expected


@pytest.mark.parametrize("arguments", ["-v drill list", "drill -v list", "drill list --verbose", "drill list"])
def test_verbose_prints_the_log_wherever_it_stands(arguments, capsys):
    assert exit_code(app, arguments.split()) == 0
    log.debug("key \x1b[2J")
    assert capsys.readouterr().err.endswith(" key \\x1b[2J\n") is ("-v" in arguments)


@pytest.mark.parametrize(
    ("options", "passed_on"), [("-v --yes", "--verbose=0 --yes"), ("-v 3", "-v 3"), ("--verbose=3", "--verbose=3")]
)
def test_pulumi_keeps_its_own_verbosity_option(options, passed_on):
    assert _log.take_verbose(options.split()) == passed_on.split()
    assert _log.is_verbose() is (options != passed_on)
