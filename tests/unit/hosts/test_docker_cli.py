"""The `docker` command gets the engine of the toolkit, and no variable of the user's shell that changes what it does."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from topologies.hosts.docker_cli import docker_command
from topologies.paths import PACKAGE
from topologies.spec.host_names import LOCAL_HOST

SHELL = {
    "DOCKER_CONTENT_TRUST": "1", "DOCKER_DEFAULT_PLATFORM": "linux/s390x", "DOCKER_CONTEXT": "other",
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
