"""The `docker` command gets the engine of the toolkit, and no variable of the user's shell that changes what it does."""

import hashlib
import json
import os
import re
import subprocess
from pathlib import Path

import pytest

from topologies.docker.engine.docker_cli import docker_command, require_no_other_context
from topologies.errors import InvalidInput
from topologies.paths import PACKAGE
from topologies.spec.host_names import LOCAL_HOST

SHELL = {
    "DOCKER_CONTENT_TRUST": "1", "DOCKER_DEFAULT_PLATFORM": "linux/s390x", "DOCKER_CONTEXT": "default",
    "DOCKER_API_VERSION": "1.12", "DOCKER_TLS_VERIFY": "1", "DOCKER_CERT_PATH": "/certificates",
}  # fmt: skip


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        (LOCAL_HOST, ["--host unix:///var/run/docker.sock"]),
        ("tcp://a:2376", ["--host tcp://a:2376", "DOCKER_CERT_PATH=/certificates", "DOCKER_TLS_VERIFY=1"]),
    ],
)
def test_docker_sees_the_engine_and_its_certificates_only(
    host: str, expected: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "docker").write_text('#!/bin/sh\necho "$@"\nenv | grep ^DOCKER_ | sort\n')
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setattr(os, "environ", {**SHELL, "PATH": f"{tmp_path}:{os.environ['PATH']}"})
    seen = subprocess.run(docker_command(host), env=os.environ, capture_output=True, text=True, check=True)
    assert seen.stdout.splitlines() == expected


def test_no_other_module_builds_a_docker_command() -> None:
    building = [path.name for path in PACKAGE.rglob("*.py") if re.search(r'"docker",\s+"(run|exec|inspect)"', path.read_text())]
    assert building == []


def test_a_context_must_name_the_engine_that_is_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "config.json").write_text("{}")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    stored = tmp_path / "contexts" / "meta" / hashlib.sha256(b"desktop").hexdigest()
    stored.mkdir(parents=True)
    endpoint = {"Host": "unix:///desktop.sock", "SkipTLSVerify": False}
    (stored / "meta.json").write_text(json.dumps({"Name": "desktop", "Metadata": {}, "Endpoints": {"docker": endpoint}}))
    monkeypatch.setenv("DOCKER_CONTEXT", "desktop")
    monkeypatch.setenv("DOCKER_HOST", "unix:///desktop.sock")
    require_no_other_context([LOCAL_HOST])
    with pytest.raises(InvalidInput, match="instead of the Docker engine at ssh://a"):
        require_no_other_context([LOCAL_HOST, "ssh://a"])
    monkeypatch.setenv("DOCKER_HOST", "unix:///other.sock")
    with pytest.raises(InvalidInput, match="unset DOCKER_CONTEXT"):
        require_no_other_context([LOCAL_HOST])
