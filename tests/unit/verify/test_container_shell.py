"""One shell runs all commands in a container: each with its own output, errors and exit code."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from topologies.spec.host_names import LOCAL_HOST
from topologies.verify import container_shell
from topologies.verify.container_shell import ContainerShell

DOCKER = """#!/bin/sh
# docker --host ADDRESS exec --interactive CONTAINER SHELL
shift 2
[ "$3" != paused ] || { "$4"; exec sleep 60; }
[ "$3" = here ] || { echo "Error: No such container: $3" >&2; exit 1; }
exec "$4"
"""


@pytest.fixture(autouse=True)
def docker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A command `docker` that runs the shell on this machine."""
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)


@pytest.fixture
def shell() -> Iterator[ContainerShell]:
    opened = ContainerShell("here", LOCAL_HOST)
    yield opened
    opened.close()


def test_output_errors_and_exit_code_are_apart(shell: ContainerShell) -> None:
    result = shell.run("printf 'a\\nb'; echo wrong >&2; exit 3")
    assert (result.stdout, result.stderr, result.rc) == ("a\nb", "wrong", 3)


def test_commands_do_not_see_each_other(shell: ContainerShell) -> None:
    shell.run("cd /; number=1; cat")  # cat would read the next command if it could
    assert shell.run('echo "$number"').stdout == "\n"


def test_a_syntax_error_is_an_error_of_its_command_alone(shell: ContainerShell) -> None:
    assert shell.run("if (").rc == 2
    assert shell.run("echo %s", "it's").stdout == "it's\n"


def test_a_missing_container_is_a_failed_command_with_dockers_error() -> None:
    result = ContainerShell("gone", LOCAL_HOST).run("true")
    assert result.failed
    assert "No such container: gone" in result.stderr


def test_a_container_that_is_paused_meanwhile_stops_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(container_shell, "END_SECONDS", 0.2)
    shell = ContainerShell("paused", LOCAL_HOST)
    assert shell.run("echo a").stdout == "a\n"
    process = shell._shell
    shell.close()
    assert process.returncode < 0, "it was killed, not waited for"
