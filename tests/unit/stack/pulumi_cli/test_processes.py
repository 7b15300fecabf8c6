"""Locks and plugins of a running Pulumi are respected, those of a killed one are removed."""

import json
import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.unit.projects import home
from topologies.errors import Busy, InvalidInput
from topologies.stack.pulumi_cli.processes import (
    PluginProcess,
    answers,
    end_orphaned_plugins,
    parse_lock,
    parse_plugin,
    process_name,
)
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.stack_config import PROJECT

pytestmark = pytest.mark.skipif(not Path("/proc/self").exists(), reason="needs /proc")

PLUGIN = "pulumi-resource-trial"


@pytest.fixture
def project(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """A project folder of its own, so that only processes of the test can be ended."""
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def nobody() -> Iterator[str]:
    """An address that is reserved for the test, and where nothing listens."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


def script(path: Path, text: str) -> Path:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


@contextmanager
def running_plugin(folder: Path, engine: str, starter: Sequence[str | Path] = ()) -> Iterator[subprocess.Popen[bytes]]:
    """A plugin that works in `folder`. It ends with 0 when its input ends, so any other exit code shows a signal."""
    command = [*starter, script(folder / PLUGIN, "echo ready; read -r line; exit 0"), engine]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=folder) as process:
        assert process.stdout.readline() == b"ready\n"
        yield process


@pytest.fixture
def backend(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """The lock folder of stack `shop` in a file backend of its own."""
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}?metadata=skip")
    folder = tmp_path / ".pulumi" / "locks" / "organization" / PROJECT / "shop"
    folder.mkdir(parents=True)
    return folder


def write_lock(folder: Path, pid: int, hostname: str) -> None:
    lock = {"pid": pid, "username": "me", "hostname": hostname, "timestamp": "2026-01-02T03:04:05Z"}
    (folder / "one.json").write_text(json.dumps(lock))


def test_a_living_process_has_a_name_and_a_dead_one_has_none() -> None:
    with subprocess.Popen(["sleep", "60"]) as process:
        assert process_name(process.pid) == "sleep"
        process.kill()
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        assert process_name(process.pid) is None, "a zombie holds nothing"
    assert process_name(process.pid) is None


def test_a_lock_held_by_a_running_pulumi_means_busy(backend: Path, tmp_path: Path) -> None:
    pulumi = tmp_path / "pulumi"
    shutil.copy(shutil.which("sleep") or "/bin/sleep", pulumi)
    with subprocess.Popen([pulumi, "60"]) as process:
        try:
            write_lock(backend, process.pid, socket.gethostname())
            with pytest.raises(Busy, match=f"process {process.pid}"):
                home().release_stale_locks("shop")
        finally:
            process.kill()
    assert (backend / "one.json").exists()


def test_a_lock_from_another_machine_means_busy_and_names_the_way_out(backend: Path) -> None:
    write_lock(backend, 1, "some-other-machine")
    with pytest.raises(Busy, match="pulumi cancel --stack shop"):
        home().release_stale_locks("shop")


def test_locks_of_other_stacks_do_not_count(backend: Path) -> None:
    write_lock(backend, 1, "some-other-machine")
    assert home("shop-b").require_no_update("shop-b") == ()


def test_other_backends_keep_their_locks_to_themselves(backend: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_lock(backend, 1, "some-other-machine")
    monkeypatch.setenv("PULUMI_BACKEND_URL", "s3://states")
    assert home().require_no_update("shop") == ()


def test_a_plugin_without_its_engine_is_ended(project: Path, nobody: str, capsys: pytest.CaptureFixture[str]) -> None:
    with running_plugin(project, nobody) as plugin:
        end_orphaned_plugins(Path.cwd())
    assert plugin.returncode == -signal.SIGTERM
    assert PLUGIN in capsys.readouterr().out


def test_a_plugin_whose_engine_listens_is_left_alone_even_if_that_accepts_no_connection(project: Path) -> None:
    with socket.create_server(("127.0.0.1", 0), backlog=0) as engine, socket.create_connection(engine.getsockname()):
        with running_plugin(project, f"127.0.0.1:{engine.getsockname()[1]}") as plugin:
            end_orphaned_plugins(Path.cwd())
        assert plugin.returncode == 0


def test_a_plugin_whose_pulumi_lives_is_left_alone(project: Path, nobody: str) -> None:
    with running_plugin(project, nobody, [script(project / "pulumi", '"$@"; exit $?')]) as parent:
        end_orphaned_plugins(Path.cwd())
    assert parent.returncode == 0


def test_a_plugin_in_another_network_namespace_is_left_alone(project: Path, nobody: str) -> None:
    unshare = ["unshare", "--user", "--map-root-user", "--net"]
    if not shutil.which("unshare") or subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
        pytest.skip("this machine allows no network namespace")
    with running_plugin(project, nobody, unshare) as plugin:
        end_orphaned_plugins(Path.cwd())
    assert plugin.returncode == 0


def test_a_plugin_of_another_project_is_left_alone(project: Path, nobody: str) -> None:
    (project / "other").mkdir()
    with running_plugin(project / "other", nobody) as plugin:
        end_orphaned_plugins(Path.cwd())
    assert plugin.returncode == 0


@pytest.mark.parametrize("engine", ["engine.invalid:39861", "127.0.0.1:port", "unix:/run/engine"])
def test_a_plugin_whose_engine_cannot_be_looked_for_is_left_alone(project: Path, engine: str) -> None:
    with running_plugin(project, engine) as plugin:
        end_orphaned_plugins(Path.cwd())
    assert plugin.returncode == 0


def test_only_a_listening_socket_answers(nobody: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as engine:
        assert answers(f"127.0.0.1:{engine.getsockname()[1]}")
    assert not answers(nobody)


@pytest.mark.parametrize("text", ["", "{}", "[]", "null", '{"pid": "x", "username": "", "hostname": "", "timestamp": ""}'])
def test_a_damaged_lock_file_is_named_in_the_error(text: str) -> None:
    with pytest.raises(InvalidInput, match="/locks/a"):
        parse_lock(Path("/locks/a.json"), text)


def test_a_lock_whose_process_number_went_to_another_program_is_stale(backend: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    commands: list[list[str]] = []
    monkeypatch.setattr(PulumiStack, "run", lambda _self, *arguments: commands.append([*arguments]))
    write_lock(backend, os.getpid(), socket.gethostname())
    home().release_stale_locks("shop")
    assert commands == [["cancel", "--yes"]]


@pytest.mark.parametrize(
    ("command", "name"),
    [
        (["/cache/bin/pulumi-language-python", "127.0.0.1:39861"], "pulumi-language-python"),
        (["/home/.pulumi/plugins/resource-docker-v5.2.0/pulumi-resource-docker", "127.0.0.1:39861"], "pulumi-resource-docker"),
        (["/bin/sh", "/cache/bin/pulumi-resource-pulumi-python", "127.0.0.1:39861"], "pulumi-resource-pulumi-python"),
        (["/repo/.venv/bin/python", "-u", "-m", "pulumi.dynamic", "127.0.0.1:39861"], "pulumi.dynamic"),
    ],
)
def test_plugins_are_known_by_their_command(command: list[str], name: str) -> None:
    assert parse_plugin(7, command) == PluginProcess(7, name, "127.0.0.1:39861")


@pytest.mark.parametrize(
    "command",
    [
        [],
        ["pulumi", "up", "--yes"],
        ["redis-server", "127.0.0.1:6379"],
        ["grep", "-r", "pulumi-resource-docker", "host:1"],
        ["/cache/bin/pulumi-language-python", "--help"],
        ["python", "-m", "pytest", "a:b"],
    ],
)
def test_other_programs_are_no_plugins(command: list[str]) -> None:
    assert parse_plugin(7, command) is None
