"""`doctor` names what is missing, and never calls a machine ready that it could not check."""

import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from topologies.checks import doctor as machine_check
from topologies.commands import doctor
from topologies.commands._command import exit_code
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.stack.pulumi_cli import install

GIB = 1024**2
"""In the unit of `df -k`."""


@pytest.fixture(autouse=True)
def with_pulumi(monkeypatch, tmp_path):
    monkeypatch.setattr(install, "find_pulumi", lambda: install.PulumiCli(Path("/opt/pulumi"), "3.259.0"))
    monkeypatch.setattr(install, "has_plugin", lambda: True)
    monkeypatch.setattr(install, "_download_problem", lambda: "the site cannot be reached")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("PATH", str(tmp_path))
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    (tmp_path / "docker").touch(0o755)


@pytest.fixture
def engine(monkeypatch):
    """An engine on another machine."""
    found = SimpleNamespace(
        info={"ServerVersion": "28.5.1", "KernelVersion": "other", "Name": "db1"},
        images=["redis-topologies/node:redis-8.0", CLIENT_IMAGE, "postgres:17"],
        overcommit=1,
        free=50 * GIB,
    )
    api = SimpleNamespace(images=lambda: [{"RepoTags": None}, {"RepoTags": found.images}])
    monkeypatch.setattr(machine_check, "docker_client", lambda *_: SimpleNamespace(info=lambda: found.info, api=api))
    monkeypatch.setattr(
        machine_check, "run_container", lambda *_: f"{found.overcommit}\noverlay 9 9 {found.free} 5% /\n".encode()
    )
    return found


@pytest.fixture
def examine(capsys):
    def run():
        """The exit code, and all that is not ok."""
        code = exit_code(doctor.main, ["--json"])
        printed = json.loads(capsys.readouterr().out)
        assert printed["ready"] is (code == 0)
        return code, {check["name"]: check["result"] for check in printed["checks"] if check["result"] != "ok"}

    return run


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, (0, {})),
        ({"info": {"ServerVersion": "28.5.1", "SecurityOptions": ["name=userns"]}}, (0, {"docker options": "note"})),
        ({"info": {"ServerVersion": "27.5.1"}}, (0, {})),
        ({"overcommit": 0}, (0, {"kernel": "note"})),
        ({"free": 2 * GIB}, (0, {"disk": "note"})),
        ({"free": GIB // 2}, (10, {"disk": "failed"})),
        ({"images": [CLIENT_IMAGE]}, (0, {"images": "note"})),
        ({"images": []}, (0, {"images": "note", "kernel": "note", "disk": "note"})),
        ({"info": {"ServerVersion": "19.03.1"}}, (10, {"docker setup": "failed"})),
        ({"info": {"ServerVersion": "5.8.0", "BuildahVersion": "1.43"}}, (0, {})),
        ({"info": {"ServerVersion": "28.5.1", "MemoryLimit": False}}, (0, {"kernel": "note"})),
    ],
)
def test_the_engine_and_its_host(engine, examine, changes, expected):
    vars(engine).update(changes)
    assert examine() == expected


def test_without_an_engine_the_rest_is_still_checked(examine):
    assert examine() == (69, {"docker": "failed", "images": "unknown", "kernel": "unknown", "disk": "unknown"})


@pytest.mark.usefixtures("engine")
def test_a_missing_pulumi_fails_only_where_it_cannot_be_installed(examine, monkeypatch, capsys):
    monkeypatch.setattr(install, "find_pulumi", lambda: None)
    assert exit_code(doctor.main, []) == 10
    assert "Pulumi is not installed, and the site cannot be reached. Put Pulumi" in capsys.readouterr().out
    monkeypatch.setattr(install, "_download_problem", lambda: None)
    assert examine() == (0, {"pulumi": "note"})


@pytest.mark.usefixtures("engine")
def test_the_docker_command_and_the_state_folder(examine):
    Path(os.environ["PATH"], "docker").unlink()
    Path(os.environ["XDG_STATE_HOME"]).touch()
    assert examine() == (10, {"docker command": "note", "state": "failed"})
